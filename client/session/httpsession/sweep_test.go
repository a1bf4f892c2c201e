package httpsession

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// startSweep sweeps while st has files in the directory of sessions. The result is done when
// the sweep has returned.
func startSweep(t *testing.T, st *fakestore.Store, c *fakestore.Client) context.Context {
	running, ended := context.WithCancel(context.Background())
	go func() {
		defer ended()
		Sweep(t.Context(), c, func() bool { return len(st.Files(liveness.Dir+"/*")) > 0 })
	}()
	return running
}

// The files of a program that no other program waits for are deleted, and then the sweep ends.
func TestSweep(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q,"mode":"election","value":"x"}`, id)
		for place := range 3 {
			n.want(t, 200, `PUT /v1/services/web {"session":%q,"place":%d,"addr":"h:80"}`, id, 1+place)
		}
		n.Close()
		running := startSweep(t, st, st.Client())
		synctest.Sleep(sweepInterval)
		if left := st.Files("/**"); len(left) != 2 {
			t.Errorf("%v remain, want two thirds of the instances", left)
		}
		synctest.Sleep(3 * sweepInterval)
		if left := st.Files("/**"); len(left) > 0 || running.Err() == nil {
			t.Errorf("%v remain, and the sweep's error is %v", left, running.Err())
		}
	})
}

// A sweep sends no write while nothing is dead, whatever else is in its directories.
func TestSweepKeeps(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		sessiontest.Start(t, st, session.TTL(time.Minute))
		kept := strings.Repeat("a", 32)
		for path, value := range map[string]string{
			session.PathOf(kept):                              `{"v":1,"ttl_ms":0}`,
			session.PathOf(strings.Repeat("b", 32)):           `{"v":1,"ttl_ms":"a user's file"}`,
			session.PathOf(strings.Repeat("x", 32)):           `{"v":1,"ttl_ms":1000}`,
			"/session/timeout":                                "30",
			"/lock/kept/e/" + kept + "-1":                     `{"v":1}`,
			"/lock/door/e/" + strings.Repeat("c", 32) + "-80": "a user's file",
			"/lock/made/e/by-hand":                            "",
			"/lock/run/conf":                                  `{"v":1,"mode":"run","limit":1}`,
			"/lock/run/val/1":                                 `{"v":1,"state":"stopped","entry":""}`,
			"/service/web/by-hand":                            "h:80",
		} {
			st.Set(path, value)
		}
		c := st.Client()
		c.Fault(func(op, path string) fakestore.Fault {
			if op == "txn" {
				t.Error("a write of", path)
			}
			return fakestore.None
		})
		startSweep(t, st, c)
		synctest.Sleep(2 * session.MaxTTL)
	})
}

// A sweep only lists the sessions that send frequent heartbeats.
func TestSweepSkipsLiveSessions(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		sessiontest.Start(t, st)
		sessiontest.Start(t, st, session.TTL(time.Minute))
		synctest.Sleep(time.Second) // so that no list coincides with a heartbeat
		startSweep(t, st, st.Client())
		synctest.Sleep(3 * sweepInterval)
		if n := st.Count().Gets; n > 0 {
			t.Errorf("%d reads of files", n)
		}
	})
}

// Sessions with long TTLs delay the end of no other session, and expire after their own TTL.
func TestSweepWithLongTTLs(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		const long = 100
		for i := range long {
			st.Set(session.PathOf(fmt.Sprintf("%032x", i)), `{"v":1,"ttl_ms":3600000}`)
		}
		startSweep(t, st, st.Client())
		synctest.Sleep(sweepInterval + time.Second)
		st.Set(session.PathOf(strings.Repeat("f", 32)), `{"v":1,"ttl_ms":15000}`)
		for _, step := range []struct {
			after time.Duration
			want  int
		}{
			{2*quietTime + ttl, long},
			{58 * time.Minute, long},
			{3 * time.Minute, 0},
		} {
			synctest.Sleep(step.after)
			if n := len(st.Files(liveness.Dir + "/*")); n != step.want {
				t.Errorf("after another %v: %d sessions, want %d", step.after, n, step.want)
			}
		}
	})
}

// The silent session of a Redis agent stays until its group no longer names it.
func TestSweepSparesAgents(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		first, second := strings.Repeat("a", 32), strings.Repeat("b", 32)
		st.Set(session.PathOf(first), `{"v":1,"ttl_ms":5000,"who":"redis agent g"}`)
		st.Set(session.PathOf(second), `{"v":1,"ttl_ms":5000,"who":"redis agent g"}`)
		node := failover.Node{Name: "n", Session: second}
		stranger := failover.Node{Name: "s", Session: strings.Repeat("c", 32)}
		st.Set(session.PathOf(stranger.Session), `{"v":1,"ttl_ms":5000,"who":"cron"}`)
		st.Set("/redis/g/node/s", string(stranger.Encode()))
		register := failover.Register{Node: "n", Session: first}
		st.Set("/redis/g/node/n", string(node.Encode()))
		st.Set("/redis/g/master", string(register.Encode()))
		startSweep(t, st, st.Client())
		synctest.Sleep(3 * sweepInterval)
		if left := st.Files(liveness.Dir + "/*"); len(left) != 2 {
			t.Errorf("%v remain, want the sessions of both agents", left)
		}

		register.Session = second
		st.Set("/redis/g/master", string(register.Encode()))
		synctest.Sleep(2 * sweepInterval)
		if left := st.Files(liveness.Dir + "/*"); len(left) != 1 {
			t.Errorf("%v remain, want only the second session", left)
		}
	})
}

// Deleting the unused locks takes minutes, because their store is so slow.
func TestTidyingDelaysNoExpiry(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		for i := range 100 {
			st.Set(fmt.Sprintf("/lock/order/%d/conf", i), `{"v":1,"mode":"mutex","limit":1}`)
		}
		go Sweep(t.Context(), slowLockStore{st.Client()}, func() bool { return true })
		synctest.Sleep(sweepInterval + time.Second)
		dead := session.PathOf(strings.Repeat("d", 32))
		st.Set(dead, `{"v":1,"ttl_ms":15000}`)
		synctest.Sleep(2*quietTime + ttl)
		if len(st.Files(dead)) > 0 {
			t.Error("the dead session remains")
		}
		synctest.Sleep(slowWrite)
		if n := len(st.Files("/lock/**")); n > 0 {
			t.Errorf("%d files remain after the time of one write", n)
		}
	})
}

const slowWrite = 5 * time.Minute

// slowLockStore delays each write to a lock by slowWrite.
type slowLockStore struct{ session.Store }

func (s slowLockStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	if strings.HasPrefix(t.Do[0].Path, "/lock/") && sleep.For(ctx, slowWrite) != nil {
		return 0, ctx.Err()
	}
	return s.Store.Txn(ctx, t)
}

// A directory has the name of a session, so the deletion of that session's files fails.
func TestSweepPassesOddFiles(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		odd, dead := strings.Repeat("a", 32), strings.Repeat("d", 32)
		st.Set(session.PathOf(odd)+"/x", "")
		st.Set("/lock/a/e/"+odd+"-1", `{"v":1}`)
		st.Set("/lock/b/e/"+dead+"-1", `{"v":1}`)
		st.Set("/lock/b/conf", `{"v":1,"mode":"mutex","limit":1}`)
		for _, id := range []string{odd, dead} {
			st.Set("/flag-seen/web/"+id+"-1", `{"v":1,"who":"a","rev":1}`)
		}
		c := st.Client()
		c.Delay(time.Millisecond)
		go Sweep(t.Context(), c, func() bool { return true })
		synctest.Sleep(sweepInterval + time.Second)
		for _, f := range st.Files("/**") {
			if !strings.Contains(f.Path, odd) {
				t.Error(f.Path, "remains")
			}
		}
	})
}
