package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/server/access"
)

// openAsAgent returns a client with the rights that the manual gives to the agents of the group g.
func openAsAgent(t *testing.T, c *doozertest.Cluster) *client.Client {
	file, key, err := keys.NewClient(c.KeyFile(), "agents")
	if err != nil {
		t.Fatal(err)
	}
	rule := "key " + key + "\nwrite /redis/g/**\nwrite /redis-secret/g\nsession\n"
	put(t, c.Client(), access.Dir+"/agents", []byte(rule))
	path := filepath.Join(t.TempDir(), "agents.key")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	db, err := client.Open(t.Context(), path, client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

// TestTargetStaysForSwitch checks that an agent does not leave a switch to its node, whether or
// not its view shows that switch.
func TestTargetStaysForSwitch(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 1, Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		st := openAsAgent(t, c)
		a := &Agent{env: &env{cfg: Config{Store: st, Name: "n1"}, paths: "g"}}
		own, err := session.Open(t.Context(), st)
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close()
		id := own.ID()
		write := func(state failover.State, to string) *policy.Situation {
			r := failover.Register{State: state, Node: "n2", To: to}
			epoch := put(t, st, a.paths.Register(), r.Encode())
			return &policy.Situation{Session: id, View: failover.View{Register: r, Epoch: epoch, Fresh: true}}
		}
		for _, s := range []*policy.Situation{write(failover.Running, ""), write(failover.Switching, "n1")} {
			if a.leave(t.Context(), s) {
				t.Errorf("the agent leaves while its view is %s", s.View.Register.State)
			}
		}
		if !a.leave(t.Context(), write(failover.Switching, "n3")) {
			t.Error("the agent stays for a switch to another node")
		}
		if _, err := st.Get(t.Context(), session.PathOf(id)); !errors.Is(err, client.ErrNotExist) {
			t.Errorf("reading the session after the agent has left: %v, want %v", err, client.ErrNotExist)
		}
	})
}
