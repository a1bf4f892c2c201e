package drill

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
)

// restoreFromArchive writes an archive with one archiver, then with two at once. The last
// archiver starts when the history no longer reaches back to the end of the
// archive. Then archived destroys all nodes and restores the cluster to a random
// rev in the archive.
func restoreFromArchive(x *runEnv) {
	dir := filepath.Join(filepath.Dir(x.cluster.Nodes()[0].DataDir()), "archive")
	x.addFault("archive", nil, "archivers start and stop")
	var moments []timedRev // in order of time
	mark := func() { moments = append(moments, x.timedRev()) }
	mark()
	first := x.startArchiver(dir)
	x.awaitArchive(dir)
	mark()
	second := x.startArchiver(dir)
	x.waitRandom(500 * time.Millisecond)
	first()
	x.awaitArchive(dir)
	second()
	mark()
	end := x.load.written.Load()
	x.await("the history no longer reaches back to the archive", func() bool { return x.load.written.Load() > end+2*archiveHistoryRevs })
	last := x.startArchiver(dir)
	x.awaitArchive(dir)
	mark()
	x.waitRandom(300 * time.Millisecond)
	last()
	x.heal()

	d, err := archive.Open(dir)
	x.noError(err)
	list := d.Ranges()
	r := list[x.rand.IntN(len(list))]
	to := r.From + x.rand.Int64N(r.To-r.From+1)
	x.addCheck("archive", nil, "%d backups, revs %v; the cluster is restored to rev %d", len(d.Backups), list, to)
	sure := time.Duration(0)
	for _, m := range moments {
		if m.rev <= to {
			sure = m.at
		}
	}
	x.addFault("destroy", nil, "kill -9 every node; their data is removed")
	x.killAll()
	node := x.cluster.Nodes()[x.rand.IntN(len(x.cluster.Nodes()))]
	x.restoreNode(node, sure, "restore", "--from", dir, "--to", strconv.FormatInt(to, 10), "--name", node.Name, "--data-dir", node.DataDir())
	x.joinAgain(node)
}

// timedRev is a time on the load's clock with a rev that includes all changes that
// callers had seen by then.
type timedRev struct {
	at  time.Duration
	rev int64
}

func (x *runEnv) timedRev() timedRev {
	m := timedRev{at: x.load.history.Now()}
	var err error
	m.rev, err = x.load.clients[0].Rev(x.ctx)
	x.noError(err)
	return m
}

// startArchiver starts an archiver and returns a function that stops it.
func (x *runEnv) startArchiver(dir string) (stop func()) {
	a := &archive.Archiver{DB: x.cluster.Client(), Dir: dir, Every: 500 * time.Millisecond, Log: func(line string) { x.log("archive: %s", line) }}
	var err error
	end := x.background(func(ctx context.Context) { err = a.Run(ctx) })
	return func() {
		end()
		if err != nil {
			x.addCheck("archive", fmt.Errorf("an archiver failed: %w", err), "")
		}
	}
}

// awaitArchive waits until the archive includes the current rev.
func (x *runEnv) awaitArchive(dir string) {
	rev := x.timedRev().rev
	x.await(fmt.Sprintf("the archive has rev %d", rev), func() bool {
		d, err := archive.Open(dir)
		if err != nil {
			return false
		}
		list := d.Ranges()
		return len(list) > 0 && list[len(list)-1].To >= rev
	})
}
