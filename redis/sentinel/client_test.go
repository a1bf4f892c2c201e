package sentinel

import (
	"errors"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/replica"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// TestClient checks that a Client skips the ports that name no master, and looks it up again after
// an error. Two more ports stand in for Redis: the reply to ROLE has the name of their group.
func TestClient(t *testing.T) {
	t.Parallel()
	port := func(src *viewtest.Source) string {
		return serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}, Auth: secretAuth})
	}
	named := func(name string) string {
		src := viewtest.New("10.0.0.1:6379")
		src.Change(func(v *failover.View) { v.Group = name })
		return port(src)
	}
	a, b := named("a"), named("b")
	src, stale := viewtest.New(a, b), viewtest.New(a, b)
	stale.Change(func(v *failover.View) { v.Fresh = false })
	c := &Client{Group: "g1", Ports: []string{viewtest.Refusing(t), port(stale), a, port(src)}, Password: "secret"}
	defer c.Close()
	reaches := func(name string) {
		t.Helper()
		if got, err := c.Do(t.Context(), "ROLE"); err != nil || got != "sentinel\n"+name {
			t.Fatalf("%q, %v; want the server %s", got, err, name)
		}
	}
	reaches("a")
	src.Run("n2")
	reaches("a")
	if _, err := c.Do(t.Context(), "SET", "k", "1"); !errors.Is(err, replica.ErrRefused) {
		t.Fatal(err)
	}
	reaches("b")

	lost := &Client{Group: "other", Ports: c.Ports, Password: "secret"}
	if _, err := lost.Do(t.Context(), "PING"); err == nil || !strings.Contains(err.Error(), "find the master of other") {
		t.Error(err)
	}
}
