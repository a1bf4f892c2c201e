package membership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/format/nodeauthor"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// idFile is the last file that the leader of a new cluster writes. So a state that
// has it also has the cluster's id, settings and level. A restored state has it from
// the start.
const idFile = "/ctl/cluster/id"

// setUpWait limits how long the leader of a new cluster waits for the files of the other first
// members. All of them ran a moment ago, so a member that takes longer has failed. The size limit
// of the store depends on the memory that the voters publish in these files. Until that member is
// back, only the memory of the others counts.
const setUpWait = 5 * time.Second

// IsSetUp reports whether this node has applied the setup of its cluster, and its data has a level
// at which nodes serve. Clients wait until then.
func (m *Member) IsSetUp() bool { return m.hasID() && m.machine.Level() >= store.OldestServed }

func (m *Member) hasID() bool {
	_, ok := m.readFile(idFile)
	return ok
}

// HasData reports whether this node has the data of its cluster, however old. A node that has
// joined must have applied its own admission. Before that, it is empty, or replays a past in
// which it did not exist. The answer follows from the state, so it is the same after a restart.
func (m *Member) HasData() bool {
	if m.hasData.Load() {
		return true
	}
	incarnation, _ := m.readFile(ctl.Path(m.id.ID, "incarnation"))
	admitted := !m.id.Joined() || incarnation == m.id.Incarnation
	if !admitted || !m.IsSetUp() {
		return false
	}
	m.hasData.Store(true)
	return true
}

// setUp writes the id, settings and level of a new cluster. Each step skips what is
// already done, so it can be repeated, also by another leader. The steps use one
// rev for each first member, one for the level, and one for the remaining files.
func (r *registrar) setUp(ctx context.Context) error {
	if r.setUpSince.IsZero() {
		r.setUpSince = time.Now()
	}
	if err := r.configure(ctx); err != nil {
		return err
	}
	if err := r.publish(ctx, r.ownFiles()); err != nil {
		return err
	}
	// The size limit depends on the files of all members.
	if missing := r.unpublished(); missing != "" && time.Since(r.setUpSince) < setUpWait {
		return errors.New("waiting for the files of " + missing)
	}
	if err := r.raiseLevel(ctx); err != nil {
		return err
	}
	// Configure again: the members' files in /ctl, with their memory and flags, are now known.
	if err := r.configure(ctx); err != nil {
		return err
	}
	files := r.clusterFiles()
	return r.submit(ctx, nodeauthor.Of(r.id.Name), func(st *store.Store) *store.Command {
		cmd := ctl.RoleChanges(st, r.consensus.Members())
		cmd.Conds = append(cmd.Conds, store.Condition{Path: idFile, Kind: store.Missing})
		for _, path := range slices.Sorted(maps.Keys(files)) {
			cmd.Ops = append(cmd.Ops, store.Op{Path: path, Value: []byte(files[path])})
		}
		return cmd
	})
}

// unpublished lists the first members that have no files in /ctl.
func (r *registrar) unpublished() string {
	var names []string
	for _, id := range r.id.Voters() {
		if _, ok := r.readFile(ctl.Path(id, "name")); !ok {
			names = append(names, r.roster.Name(id))
		}
	}
	return strings.Join(names, ", ")
}
