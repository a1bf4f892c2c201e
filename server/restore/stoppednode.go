package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// stoppedNode is the data directory of a stopped node. Its files may be damaged.
type stoppedNode struct {
	dir string
	id  *datadir.Identity

	// Set by read.
	runs     datadir.RunRecords
	log      *wal.SalvagedLog // nil if nothing can be read
	damage   []error
	canStart bool // the node can start on the directory
	// end is at or after the last entry that the node has stored, if hasEnd is set.
	end    wal.Position
	hasEnd bool
}

// savedState is a checkpoint in memory.
type savedState struct {
	store *store.Store
	meta  consensus.Meta
	// doubtful means that the store is known to be wrong or incomplete.
	doubtful bool
	warnings []string
}

func (ss *savedState) position() wal.Position {
	return wal.Position{Index: ss.meta.Index, Term: ss.meta.Term}
}

// isBetter reports whether a recovery should rather begin with ss than with other, which
// may be nil.
func (ss *savedState) isBetter(other *savedState) bool {
	switch {
	case other == nil:
		return true
	case ss.doubtful != other.doubtful:
		return other.doubtful
	}
	return ss.meta.Index > other.meta.Index
}

// read reads the directory, and returns its checkpoint, or nil if that is damaged. It
// works on a copy in scratch, because opening the original files would change them.
func (s *stoppedNode) read(ctx context.Context, scratch string) (*savedState, error) {
	unreadable, err := copyFiles(ctx, s.dir, scratch)
	if err != nil {
		return nil, fmt.Errorf("copy %s to %s: %w", s.dir, scratch, err)
	}
	var runsErr error
	s.runs, runsErr = datadir.ReadRunRecords(s.dir)
	saved, err := s.readState(ctx, filepath.Join(scratch, datadir.StateFile))
	if datadir.IsDamage(err) {
		s.damage = append(s.damage, fmt.Errorf("%s: %w", datadir.StateFile, err))
	} else if err != nil {
		return nil, fmt.Errorf("the checkpoint of %s: %w", s.dir, err)
	}
	if err := s.readLog(filepath.Join(scratch, datadir.LogDir), saved); err != nil {
		return nil, fmt.Errorf("the log of %s: %w", s.dir, err)
	}
	for _, name := range unreadable {
		s.cantStart(fmt.Errorf("%s: the disk can't read all of it", name))
	}
	if err := datadir.CheckFiles(s.dir); err != nil {
		s.cantStart(err)
	}
	if s.runs.Removed != "" {
		s.cantStart(datadir.ErrRemoved)
	}
	if err := cmp.Or(runsErr, datadir.CheckRunRecords(s.dir, s.id)); err != nil {
		s.distrustEnd(err) // nothing shows whether the log has its newest segment
	}
	if s.runs.Lost != "" && !s.runs.Quarantined {
		s.distrustEnd(errors.New(s.runs.Lost))
	}
	return saved, os.RemoveAll(scratch)
}

// readStateAgain returns the checkpoint that read has returned before.
func (s *stoppedNode) readStateAgain(ctx context.Context, scratch string) (*savedState, error) {
	if _, err := copyFiles(ctx, s.dir, scratch); err != nil {
		return nil, fmt.Errorf("copy %s to %s: %w", s.dir, scratch, err)
	}
	saved, err := s.readState(ctx, filepath.Join(scratch, datadir.StateFile))
	if err != nil {
		return nil, fmt.Errorf("the checkpoint of %s: %w", s.dir, err)
	}
	return saved, os.RemoveAll(scratch)
}

func (s *stoppedNode) isDamaged() bool { return len(s.damage) > 0 }

// isSuperseded reports whether the cluster has continued in a timeline that s lacks.
func (s *stoppedNode) isSuperseded() bool { return s.runs.Superseded != "" }

// cantStart records why the node can't start on its directory.
func (s *stoppedNode) cantStart(why error) {
	s.damage = append(s.damage, why)
	s.canStart = false
}

// distrustEnd records why the node may have stored more than its directory has.
func (s *stoppedNode) distrustEnd(why error) {
	s.cantStart(why)
	s.hasEnd = false
}

func (s *stoppedNode) readState(ctx context.Context, path string) (*savedState, error) {
	db, err := checkpoint.Open(path, checkpoint.Options{})
	if err != nil {
		return nil, err
	}
	defer db.Close()
	saved := &savedState{meta: consensus.Meta(db.Meta())}
	if saved.meta.Index == 0 {
		return nil, fmt.Errorf("missing, empty or %w", datadir.ErrDamaged)
	}
	st, err := state.LoadRecords(nil, saved.meta.Index, func(add func(k, v []byte) error) error { return db.Load(cancellable(ctx, add)) })
	saved.doubtful = err != nil || s.runs.Quarantined
	if saved.store, saved.warnings, err = acceptUnproven(st, err); err != nil {
		return nil, err
	}
	for _, n := range ctl.Nodes(saved.store) {
		if n.ID == s.id.ID && n.Incarnation != "" && n.Incarnation != s.id.Incarnation {
			return nil, fmt.Errorf("%w: it belongs to another cluster or timeline", datadir.ErrDamaged)
		}
	}
	if s.runs.Quarantined {
		saved.warnings = append(saved.warnings, "this node was quarantined because its data is wrong: prefer another node or a backup")
	}
	return saved, nil
}

// readLog reads the log in dir. saved is the node's checkpoint, or nil.
func (s *stoppedNode) readLog(dir string, saved *savedState) (err error) {
	if names, err := os.ReadDir(dir); err != nil || len(names) == 0 {
		s.distrustEnd(errors.New("the log is missing"))
		return err
	}
	o := wal.Options{Dir: dir, BootstrapID: s.id.BootstrapID(), Node: s.id.ID, NewestSegment: s.runs.Segment, Foreground: true}
	var covered wal.Position
	if saved != nil && !saved.doubtful {
		covered = saved.position()
	}
	s.log, err = wal.Salvage(o, covered.Index)
	if datadir.IsDamage(err) {
		s.distrustEnd(err)
		return nil
	}
	if err != nil {
		return err
	}
	s.end, s.hasEnd = s.log.End()
	if covered.Index > 0 {
		entries, err := s.log.After(covered)
		s.canStart = err == nil
		if s.canStart && len(entries) == 0 { // the checkpoint replaces the log
			s.end = covered
		}
	}
	log, err := wal.Open(o) // describes the damage
	if errors.Is(err, wal.ErrEndInDoubt) {
		s.distrustEnd(err)
		return nil
	}
	if datadir.IsDamage(err) {
		s.damage = append(s.damage, err)
		return nil
	}
	if err != nil {
		return err
	}
	return log.Close()
}

// members returns the number of nodes in the cluster, as s last knew it. If its roster is
// lost, former members count too.
func (s *stoppedNode) members() int {
	peers, err := datadir.ReadRoster(s.dir)
	if err != nil || peers == nil {
		return max(len(s.runs.Peers)+1, len(s.id.Voters()))
	}
	return len(peers) + 1
}

// checkRelated returns an error unless s and other are different nodes of one cluster. It
// also notices if other has met a later run of the node than s has.
func (s *stoppedNode) checkRelated(other *stoppedNode) error {
	met := other.runs.Peers[s.id.ID]
	switch {
	case s.id.BootstrapID() != other.id.BootstrapID(), met.Incarnation != "" && met.Incarnation != s.id.Incarnation:
		return fmt.Errorf("%s and %s belong to different clusters or timelines: omit one of them", s.dir, other.dir)
	case s.id.ID == other.id.ID:
		return fmt.Errorf("%s and %s both belong to node %s: omit the older one", s.dir, other.dir, s.id.Name)
	case s.runs.Run > 0 && met.Run > s.runs.Run:
		s.distrustEnd(fmt.Errorf("it is an old copy: node %s has met a later run", other.id.Name))
	}
	return nil
}
