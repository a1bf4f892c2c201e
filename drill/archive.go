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
// archive. Then it destroys all nodes and restores the cluster to a random
// rev in the archive.
func restoreFromArchive(env *runEnv) {
	dir := filepath.Join(filepath.Dir(env.cluster.Nodes()[0].DataDir()), "archive")
	env.addFault("archive", nil, "archivers start and stop")
	var moments []timedRev // in order of time
	mark := func() { moments = append(moments, env.timedRev()) }
	mark()
	// first, second and last each stop their archiver when they are called.
	first := env.startArchiver(dir)
	env.awaitArchive(dir)
	mark()
	second := env.startArchiver(dir)
	env.waitRandom(500 * time.Millisecond)
	first()
	env.awaitArchive(dir)
	second()
	mark()
	end := env.load.written.Load()
	env.await("the history no longer reaches back to the archive", func() bool { return env.load.written.Load() > end+2*archiveHistoryRevs })
	last := env.startArchiver(dir)
	env.awaitArchive(dir)
	mark()
	env.waitRandom(300 * time.Millisecond)
	last()
	env.heal()

	d, err := archive.Open(dir)
	env.noError(err)
	list := d.Ranges()
	r := list[env.rand.IntN(len(list))]
	to := r.From + env.rand.Int64N(r.To-r.From+1)
	env.addCheck("archive", nil, "%d backups, revs %v; the cluster is restored to rev %d", len(d.Backups), list, to)
	safeUntil := time.Duration(0)
	for _, m := range moments {
		if m.rev <= to {
			safeUntil = m.at
		}
	}
	env.addFault("destroy", nil, "kill -9 every node; their data is removed")
	env.killAll()
	node := env.cluster.Nodes()[env.rand.IntN(len(env.cluster.Nodes()))]
	env.restoreNode(node, safeUntil, "restore", "--from", dir, "--to", strconv.FormatInt(to, 10), "--name", node.Name, "--data-dir", node.DataDir())
	env.joinAgain(node)
}

// timedRev is a time on the load's clock with a rev that includes all changes that
// callers had seen by then.
type timedRev struct {
	at  time.Duration
	rev int64
}

func (env *runEnv) timedRev() timedRev {
	m := timedRev{at: env.load.calls.Now()}
	var err error
	m.rev, err = env.load.clients[0].Rev(env.ctx)
	env.noError(err)
	return m
}

// startArchiver starts an archiver and returns a function that stops it.
func (env *runEnv) startArchiver(dir string) (stop func()) {
	a := &archive.Archiver{DB: env.cluster.Client(), Dir: dir, Every: 500 * time.Millisecond, Log: func(line string) { env.log("archive: %s", line) }}
	var err error
	end := env.background(func(ctx context.Context) { err = a.Run(ctx) })
	return func() {
		end()
		if err != nil {
			env.addCheck("archive", fmt.Errorf("an archiver failed: %w", err), "")
		}
	}
}

// awaitArchive waits until the archive includes the current rev.
func (env *runEnv) awaitArchive(dir string) {
	rev := env.timedRev().rev
	env.await(fmt.Sprintf("the archive has rev %d", rev), func() bool {
		d, err := archive.Open(dir)
		if err != nil {
			return false
		}
		list := d.Ranges()
		return len(list) > 0 && list[len(list)-1].To >= rev
	})
}
