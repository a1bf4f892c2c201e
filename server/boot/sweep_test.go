package boot_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
)

// sweepBound is the time in which the manual lets the cluster end a session with the default TTL.
const sweepBound = 38 * time.Second

// shortJobBound is the time in which one of many short waits must then get its lock.
const shortJobBound = 45 * time.Second

const mutexConf = `{"v":1,"mode":"mutex","limit":1}`

// addDeadHolder writes the files of a program that has died with the lock x. It returns the path
// of the session.
func addDeadHolder(t *testing.T, db *client.Client) string {
	t.Helper()
	id := strings.Repeat("d", 32)
	_, err := db.Txn(t.Context(), client.Txn{Do: []client.Op{
		client.SetOp(session.PathOf(id), []byte(`{"v":1,"ttl_ms":15000}`)),
		client.SetOp("/lock/x/e/"+id+"-1", []byte(`{"v":1}`)),
	}})
	if err != nil {
		t.Fatal(err)
	}
	return session.PathOf(id)
}

// shortJob opens a session, waits for less than the holder's TTL, and exits.
func shortJob(ctx context.Context, db *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s, err := session.Open(ctx, db)
	if err != nil {
		return err
	}
	defer s.Close()
	_, err = lock.Acquire(ctx, s, "x")
	return err
}

func TestSweepServesShortJobs(t *testing.T) {
	t.Parallel()
	noWeb := func(c *boot.Config) { c.Web = "false" }
	doozertest.Run(t, doozertest.Options{Keys: true, Configure: noWeb}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		addDeadHolder(t, db)
		died := time.Now()
		for err := shortJob(t.Context(), db); err != nil; err = shortJob(t.Context(), db) {
			if time.Since(died) > shortJobBound {
				t.Fatalf("after %v: %v", time.Since(died), err)
			}
		}
	})
}

// A new job begins every two seconds, so the queue always has a live waiter. The first holder dies
// before the node sweeps, and the others at several moments of a round.
func TestSweepServesOverlappingJobs(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	doozertest.Run(t, doozertest.Options{Nodes: 1}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		for round := range 4 {
			addDeadHolder(t, db)
			waiting, stop := context.WithTimeout(t.Context(), shortJobBound)
			var jobs sync.WaitGroup
			for waiting.Err() == nil {
				jobs.Go(func() {
					if shortJob(waiting, db) == nil {
						stop()
					}
				})
				time.Sleep(2 * time.Second)
			}
			jobs.Wait()
			stop()
			if errors.Is(waiting.Err(), context.DeadlineExceeded) {
				t.Fatalf("round %d: no job has got the lock", round)
			}
			time.Sleep(time.Duration(round) * 3 * time.Second)
		}
	})
}

var requestCounts = regexp.MustCompile(`(?m)^doozer_requests_total.*$`)

// requests returns the metrics of the requests that a node has served.
func requests(t *testing.T, web *http.Client, n *doozertest.Node) string {
	t.Helper()
	res, err := web.Get(n.URL() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(requestCounts.FindAllString(string(text), -1), "\n")
}

// The sweep causes no request before the first session that can expire, or after the last.
func TestSweepLeavesIdleClusterAlone(t *testing.T) {
	t.Parallel()
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		web := c.HTTPClient()
		db := c.Client()
		checkIdle := func() {
			t.Helper()
			db.Close() // it would ask for the nodes now and then
			synctest.Sleep(time.Second)
			defer func() { db = c.Client() }()
			before := requests(t, web, c.Nodes()[0])
			synctest.Sleep(3 * time.Minute)
			if after := requests(t, web, c.Nodes()[0]); before == "" || after != before {
				t.Errorf("the requests have changed from\n%s\nto\n%s", before, after)
			}
		}
		kept := strings.Repeat("a", 32)
		for path, value := range map[string]string{
			session.PathOf(kept):          `{"v":1,"ttl_ms":0}`,
			"/lock/kept/e/" + kept + "-1": `{"v":1}`,
			"/lock/kept/conf":             mutexConf,
			"/lock/run/conf":              `{"v":1,"mode":"run","limit":1}`,
			"/lock/run/val/1":             `{"v":1,"state":"stopped","entry":""}`,
			"/lock/door/conf":             "a user's file",
			"/service/web/" + strings.Repeat("b", 32) + "-80": "a user's file",
		} {
			if _, err := db.Set(t.Context(), path, []byte(value)); err != nil {
				t.Fatal(err)
			}
		}
		checkIdle()
		addDeadHolder(t, db)
		synctest.Sleep(3 * time.Minute)
		for f, err := range db.Walk(t.Context(), "/lock/x/**") {
			t.Errorf("%s remains (%v)", f.Path, err)
		}
		checkIdle()
	})
}

// The last session ended between two checks of the sweep.
func TestSweepDeletesFilesWithoutSessions(t *testing.T) {
	t.Parallel()
	for path, value := range map[string]string{
		"/service/web/" + strings.Repeat("d", 32) + "-1": `{"v":1,"addr":"h:80"}`,
		"/lock/order/1/conf":                             mutexConf,
	} {
		doozertest.Run(t, doozertest.Options{Nodes: 1}, func(t *testing.T, c *doozertest.Cluster) {
			db := c.Client()
			if _, err := db.Set(t.Context(), path, []byte(value)); err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(3 * time.Minute)
			if _, err := db.Get(t.Context(), path); !errors.Is(err, client.ErrNotExist) {
				t.Errorf("%s remains: %v", path, err)
			}
		})
	}
}

// A program takes one lock for each order, on a slow disk. Dead sessions end in time, and the
// files level off.
func TestSweepKeepsUp(t *testing.T) {
	need.Tier(t, need.Long)
	const perSecond = 300
	doozertest.Run(t, doozertest.Options{Nodes: 1}, func(t *testing.T, c *doozertest.Cluster) {
		c.Leader().SlowDisk(40 * time.Millisecond)
		ctx, db := t.Context(), c.Client()
		s, err := session.Open(ctx, db)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		var orders sync.WaitGroup
		defer orders.Wait()
		for round := range 10 {
			dead := addDeadHolder(t, db)
			for i := range perSecond * int(sweepBound.Seconds()) {
				orders.Go(func() {
					name := fmt.Sprintf("order/%d-%d", round, i)
					if err := lock.Do(ctx, s, name, func(context.Context, *lock.Lock) error { return nil }); err != nil {
						t.Error(err)
					}
				})
				time.Sleep(time.Second / perSecond)
			}
			if _, err := db.Get(ctx, dead); !errors.Is(err, client.ErrNotExist) {
				t.Errorf("round %d: the dead session remains: %v", round, err)
			}
			dir, err := db.Stat(ctx, "/lock/order")
			t.Logf("round %d: %d locks", round, dir.Len)
			if err != nil || dir.Len > 120*perSecond {
				t.Errorf("round %d: the locks of over two minutes remain (%v)", round, err)
			}
		}
	})
}

// Each fault begins at several moments of a sweep's round. No live program has to open a new
// session, and the sweep works afterwards.
func TestSweepSparesLiveSessions(t *testing.T) {
	need.Tier(t, need.Long)
	all := func(harm func(*doozertest.Node)) func(*doozertest.Cluster) {
		return func(c *doozertest.Cluster) {
			for _, n := range c.Nodes() {
				harm(n)
			}
		}
	}
	for name, begin := range map[string]func(*doozertest.Cluster){
		"all nodes crash":        all((*doozertest.Node).Crash),
		"all nodes freeze":       all((*doozertest.Node).Freeze),
		"no majority":            all((*doozertest.Node).Isolate),
		"all disks hang":         all((*doozertest.Node).HangDisk),
		"all disks are slow":     all(func(n *doozertest.Node) { n.SlowDisk(2 * time.Second) }),
		"the leader freezes":     func(c *doozertest.Cluster) { c.Leader().Freeze() },
		"the leader is isolated": func(c *doozertest.Cluster) { c.Leader().Isolate() },
		"its disk hangs":         func(c *doozertest.Cluster) { c.Leader().HangDisk() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
				ids := make(map[*session.Session]string)
				for _, ttl := range []time.Duration{3 * time.Second, session.DefaultTTL, 2 * time.Minute} {
					s, err := session.Open(t.Context(), c.Client(), session.TTL(ttl))
					if err != nil {
						t.Fatal(err)
					}
					defer s.Close()
					ids[s] = s.ID()
				}
				synctest.Sleep(55 * time.Second)
				for round := range 6 {
					length := []time.Duration{40 * time.Second, 19 * time.Second, 150 * time.Second}[round%3]
					begin(c)
					synctest.Sleep(length)
					c.Heal()
					if name == "all nodes crash" {
						all((*doozertest.Node).Restart)(c)
					}
					synctest.Sleep(77 * time.Second)
					for s, id := range ids {
						if s.ID() != id {
							t.Errorf("round %d has ended the session with the TTL %v", round, s.TTL())
							ids[s] = s.ID()
						}
					}
				}
				db := c.Client()
				dead := addDeadHolder(t, db)
				synctest.Sleep(sweepBound)
				if _, err := db.Get(t.Context(), dead); !errors.Is(err, client.ErrNotExist) {
					t.Errorf("the dead session remains: %v", err)
				}
			})
		})
	}
}
