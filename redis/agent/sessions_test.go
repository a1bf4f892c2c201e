package agent

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/redis/replica"
)

func put(t *testing.T, st session.Store, path string, value []byte) int64 {
	t.Helper()
	rev, err := st.Txn(t.Context(), client.Txn{Do: []client.Op{client.SetOp(path, value)}})
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// putSession writes the session "x", which gets no heartbeats. The returned function checks
// that the session is gone exactly if it belongs to the agent of n1.
func putSession(t *testing.T, st session.Store, who string, ttlMs int) (check func()) {
	put(t, st, session.PathOf("x"), fmt.Appendf(nil, `{"v": 1, "ttl_ms": %d, "who": %q}`, ttlMs, who))
	return func() {
		t.Helper()
		_, err := st.Get(t.Context(), session.PathOf("x"))
		if want := who == "redis agent g/n1"; (err != nil) != want {
			t.Errorf("reading the session of %q: %v; want it to have ended: %t", who, err, want)
		}
	}
}

var sessionOwners = []string{"redis agent g/n1", "redis agent g/n2", "redis agent h/n1", "ops", ""}

func TestRegisterNamesForeignSession(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil)
	m, v := g.awaitMaster(0)
	for _, who := range sessionOwners {
		check := putSession(t, m.st, who, 0)
		v.Register.Session = "x"
		_, v = g.awaitMaster(put(t, m.st, failover.Paths("g").Register(), v.Register.Encode()))
		check()
	}
}

func TestNodeNamesForeignSession(t *testing.T) {
	for name, end := range map[string]func(context.Context, *env, failover.View) error{
		"another agent": func(ctx context.Context, e *env, v failover.View) error {
			c := sessionChallenger{env: e, stop: make(map[string]context.CancelFunc)}
			c.update(ctx, &v, "")
			e.wg.Wait()
			return nil
		},
		"a new agent": func(ctx context.Context, e *env, v failover.View) error {
			_, err := (&registration{env: e}).contend(ctx, &v.Nodes[0])
			return err
		},
		"remove": func(ctx context.Context, e *env, v failover.View) error {
			return failover.Remove(ctx, e.cfg.Store, v, "n1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, who := range sessionOwners {
				e := testEnv(t, replica.Target{})
				synctest.Test(t, func(t *testing.T) {
					st := fakestore.New().Client()
					e.cfg = Config{Store: st, Group: "g"}
					check := putSession(t, st, who, 2000)
					n := failover.Node{Name: "n1", Session: "x"}
					n.Rev = put(t, st, failover.Paths("g").Node("n1"), n.Encode())
					v := failover.View{Group: "g", Nodes: []failover.NodeView{{Node: n, Alive: true}, {}}}
					if err := end(t.Context(), e, v); err != nil {
						t.Error(err)
					}
					check()
				})
			}
		})
	}
}
