package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/internal/wholefile"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/history"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// Recovery describes a cluster that has permanently lost its majority, as seen by
// one of its nodes.
type Recovery struct {
	Name        string
	Index, Term uint64 // of the last entry in the log
	Rev         int64
	Time        time.Time // of the last command
	Voters      []Voter   // including this node
	Others      []string  // voters that are neither lost nor this node
	Restored    *Restored // nil if nothing was written
	// Warnings say what may be missing or wrong in the node's data.
	Warnings []string
}

// Voter is a node that votes, according to /ctl.
type Voter struct {
	Name           string
	Addr, PeerAddr string
}

// probeTimeout limits the check whether nodes that are said to be lost still
// answer.
const probeTimeout = time.Second

// Recover reads the data of a stopped node. It does not change the node's
// directory, from. If into is not empty, Recover creates a data directory there for
// the first node of a cluster that continues with all of this node's data. That
// includes log entries that may not have been committed, because they may have been
// acknowledged. lost names the nodes that are permanently lost. Recover fails when
// ctx is done.
func Recover(ctx context.Context, from, into string, lost []string) (*Recovery, error) {
	id, lock, err := datadir.LockStopped(from)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if into == "" {
		scratch, err := os.MkdirTemp("", "doozerd-recover-")
		if err != nil {
			return nil, err
		}
		r, _, err := loadStopped(ctx, from, scratch, id)
		if wholefile.NoRoom(err) {
			err = fmt.Errorf("%w; set TMPDIR to a directory on another disk", err)
		}
		return r, errors.Join(err, os.RemoveAll(scratch))
	}
	var r *Recovery
	err = inNewDir(into, func(dir string) error {
		scratch := filepath.Join(dir, oldDir)
		var st *store.Store
		if r, st, err = loadStopped(ctx, from, scratch, id); err != nil {
			return err
		}
		if err := os.RemoveAll(scratch); err != nil { // make room for the new state
			return err
		}
		if st.Config().ClusterID == [16]byte{} {
			return fmt.Errorf("data directory %s has no data of its cluster yet: recover another node, or restore a backup", from)
		}
		if err := r.checkLost(lost); err != nil {
			return err
		}
		now := newTimeline()
		origin := history.OriginOf(st, st.Config().Epoch)
		index := st.Index()
		st, err = state.LoadRecords(&now, index, st.Drain())
		if err != nil {
			return err
		}
		sequences := raiseSequences(st, id.Name) // the lost nodes may have issued more numbers
		if r.Restored, err = writeNode(ctx, dir, &datadir.Identity{Name: id.Name, Keyed: id.Keyed, Origin: origin}, st, nil); err == nil {
			r.Restored.LiveState.Sequences = sequences
		}
		return err
	})
	return r, err
}

// loadStopped loads the state from a copy of the directory, because opening the
// original files would repair them.
func loadStopped(ctx context.Context, dir, scratch string, id *datadir.Identity) (*Recovery, *store.Store, error) {
	if err := copyFiles(ctx, dir, scratch); err != nil {
		return nil, nil, fmt.Errorf("copy %s to %s: %w", dir, scratch, err)
	}
	db, err := checkpoint.Open(filepath.Join(scratch, datadir.StateFile), checkpoint.Options{})
	if err != nil {
		return nil, nil, err
	}
	defer db.Close()
	meta := consensus.Meta(db.Meta())
	st, err := state.LoadRecords(nil, meta.Index, func(add func(k, v []byte) error) error { return db.Load(cancellable(ctx, add)) })
	st, warnings, err := salvaged(st, err)
	if err != nil {
		return nil, nil, fmt.Errorf("the checkpoint of %s: %w", dir, err)
	}
	log, err := wal.Open(wal.Options{Dir: filepath.Join(scratch, datadir.LogDir), BootstrapID: id.BootstrapID(), Node: id.ID})
	if err != nil {
		return nil, nil, err
	}
	defer log.Close()
	if datadir.WasQuarantined(dir) {
		warnings = append(warnings, "this node was quarantined because its data is wrong: prefer another node or a backup")
	}
	r := &Recovery{Name: id.Name, Warnings: warnings}
	r.Index, r.Term, err = consensus.Replay(log, meta, store.Readable, func(index uint64, now int64, commands [][]byte) {
		for _, c := range commands {
			st.Apply(index, now, c)
		}
	})
	if err != nil {
		return nil, nil, fmt.Errorf("the log of %s: %w", dir, err)
	}
	r.Rev = st.Rev()
	r.Time = time.Unix(0, st.Time()).UTC()
	r.Voters = votersIn(st)
	return r, st, nil
}

func copyFiles(ctx context.Context, from, to string) error {
	if err := os.MkdirAll(filepath.Join(to, datadir.LogDir), 0o700); err != nil {
		return err
	}
	names := []string{datadir.StateFile, datadir.StateFile + ".redo"}
	segments, err := os.ReadDir(filepath.Join(from, datadir.LogDir))
	if err != nil {
		return err
	}
	for _, s := range segments {
		names = append(names, filepath.Join(datadir.LogDir, s.Name()))
	}
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		err := copyFile(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil && (name != datadir.StateFile+".redo" || !errors.Is(err, fs.ErrNotExist)) {
			return err
		}
	}
	return nil
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// votersIn returns the nodes that vote, according to /ctl.
func votersIn(st *store.Store) (list []Voter) {
	for _, f := range ctl.Nodes(st) {
		if f.Role == ctl.Voter {
			list = append(list, Voter{Name: f.Name, Addr: f.Addr, PeerAddr: f.PeerAddr})
		}
	}
	return list
}

// checkLost returns an error unless the cluster can be recovered without the nodes
// named lost.
func (r *Recovery) checkLost(lost []string) error {
	names := make([]string, 0, len(r.Voters))
	for _, v := range r.Voters {
		names = append(names, v.Name)
		if v.Name != r.Name && !slices.Contains(lost, v.Name) {
			r.Others = append(r.Others, v.Name)
		}
	}
	for _, name := range lost {
		if name == r.Name || !slices.Contains(names, name) {
			return fmt.Errorf("--lost: %s is not one of the other voters, %s",
				name, strings.Join(slices.DeleteFunc(names, func(n string) bool { return n == r.Name }), ", "))
		}
	}
	if left := len(names) - len(lost); 2*left > len(names) {
		return fmt.Errorf("%s are a majority of %s: start them to lose nothing; if more nodes are lost, name them all with --lost",
			strings.Join(append([]string{r.Name}, r.Others...), ", "), strings.Join(names, ", "))
	}
	return r.checkSilent(lost)
}

// checkSilent returns an error if a node that is named as lost accepts a
// connection.
func (r *Recovery) checkSilent(lost []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	alive := make(chan string, 2*len(r.Voters))
	for _, v := range r.Voters {
		if !slices.Contains(lost, v.Name) {
			continue
		}
		for _, addr := range []string{v.Addr, v.PeerAddr} {
			wg.Go(func() {
				if conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr); err == nil {
					_ = conn.Close() // the connection itself proves that the node runs
					alive <- fmt.Sprintf("node %s answers at %s: it is not lost", v.Name, addr)
				}
			})
		}
	}
	wg.Wait()
	select {
	case what := <-alive:
		return fmt.Errorf("%s; start this node to regain a majority, or stop the other one to give up its data", what)
	default:
		return nil
	}
}
