package restore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/wholefile"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/history"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// Recovery describes a cluster that has permanently lost its majority, as seen by
// some of its nodes.
type Recovery struct {
	Name        string
	Index, Term uint64 // of the last entry in the log
	Rev         int64
	Time        time.Time // of the last command
	Voters      []Voter   // including this node
	Others      []string  // voters that are neither lost nor among these nodes
	Restored    *Restored // nil if nothing was written
	// Warnings say what may be missing or wrong in the node's data.
	Warnings []string
	// Complete means that the data provably has every acknowledged write.
	Complete bool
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
	return RecoverAll(ctx, []string{from}, into, lost)
}

// RecoverAll is like Recover, but combines the directories of several nodes. The new
// node gets the name of the first.
//
// The directories may be damaged. RecoverAll fails if a write that one of them had may be
// missing, unless it can prove that the write was not acknowledged, or lost names that
// directory's node.
func RecoverAll(ctx context.Context, from []string, into string, lost []string) (*Recovery, error) {
	if len(from) == 0 {
		return nil, errors.New("--data-dir is missing: name the data directory of a surviving node")
	}
	var nodes []*survivor
	for i, dir := range from {
		if slices.Contains(from[:i], dir) {
			continue
		}
		id, lock, err := datadir.LockStopped(dir)
		if err != nil {
			return nil, err
		}
		defer lock.Close()
		nodes = append(nodes, &survivor{dir: dir, id: id})
	}
	if into == "" {
		return inspect(ctx, nodes, lost)
	}
	var r *Recovery
	err := inNewDir(into, func(dir string) (err error) {
		var st *store.Store
		if r, st, err = combine(ctx, nodes, filepath.Join(dir, oldDir)); err != nil {
			return err
		}
		if err := r.checkDamage(nodes, lost); err != nil {
			return err
		}
		if st.Config().ClusterID == [16]byte{} {
			return fmt.Errorf("data directory %s has no data of its cluster yet: recover another node, or restore a backup", from[0])
		}
		if err := r.checkLost(nodes, lost); err != nil {
			return err
		}
		now := newTimeline()
		id := &datadir.Identity{Name: r.Name, Origin: history.OriginOf(st, st.Config().Epoch)}
		id.Keyed = slices.ContainsFunc(nodes, func(s *survivor) bool { return s.id.Keyed })
		index := st.Index()
		st, err = state.LoadRecords(&now, index, st.Drain())
		if err != nil {
			return err
		}
		sequences := raiseSequences(st, id.Name) // the lost nodes may have issued more numbers
		if r.Restored, err = writeNode(ctx, dir, id, st, nil); err == nil {
			r.Restored.LiveState.Sequences = sequences
		}
		return err
	})
	return r, err
}

// inspect describes what a recovery from nodes would have.
func inspect(ctx context.Context, nodes []*survivor, lost []string) (*Recovery, error) {
	scratch, err := os.MkdirTemp("", "doozerd-recover-")
	if err != nil {
		return nil, err
	}
	r, _, err := combine(ctx, nodes, scratch)
	if err == nil {
		err = r.checkDamage(nodes, lost)
	}
	if wholefile.NoRoom(err) {
		err = fmt.Errorf("%w; set TMPDIR to a directory on another disk", err)
	}
	return r, errors.Join(err, os.RemoveAll(scratch))
}

// checkDamage returns an error if r may lack an acknowledged write that one of nodes has
// stored, unless that node is named lost.
func (r *Recovery) checkDamage(nodes []*survivor, lost []string) error {
	var names []string
	for _, s := range nodes {
		if !r.Complete && !r.includes(s) && !slices.Contains(lost, s.id.Name) {
			names = append(names, s.id.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the data is intact only up to rev %d (term %d, index %d), and %s may have had later writes: "+
		"name the directories of other nodes too, each with --data-dir, or restore a newer backup; to give these writes up, use --into with --lost %s",
		r.Rev, r.Term, r.Index, strings.Join(names, " and "), strings.Join(slices.Concat(names, lost), ","))
}

// checkLost returns an error unless the cluster needs a recovery from nodes, and can do
// without the nodes named lost. It sets r.Others.
func (r *Recovery) checkLost(nodes []*survivor, lost []string) error {
	// A node may be named lost unless its directory is here and lets it start.
	var names, losable, left []string
	for _, v := range r.Voters {
		i := slices.IndexFunc(nodes, func(s *survivor) bool { return s.id.Name == v.Name })
		starts := i >= 0 && nodes[i].starts
		unseen := i < 0 && !slices.Contains(lost, v.Name)
		names = append(names, v.Name)
		if !starts {
			losable = append(losable, v.Name)
		}
		if starts || unseen {
			left = append(left, v.Name)
		}
		if unseen {
			r.Others = append(r.Others, v.Name)
		}
	}
	for _, name := range lost {
		damaged := slices.ContainsFunc(nodes, func(s *survivor) bool { return s.id.Name == name && !s.starts })
		if !damaged && !slices.Contains(losable, name) {
			return fmt.Errorf("--lost: %s is not one of the other voters, %s", name, strings.Join(losable, ", "))
		}
	}
	if 2*len(left) > len(names) {
		return fmt.Errorf("%s are a majority of %s: start them to lose nothing; if more nodes are lost, name them all with --lost",
			strings.Join(left, ", "), strings.Join(names, ", "))
	}
	if !r.Complete && len(r.Others) > 0 && 2*len(lost) < len(names) {
		return fmt.Errorf("%s may have later writes: name each node's directory with --data-dir, or the node with --lost",
			strings.Join(r.Others, " and "))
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
