package agent

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
)

// clusterStore is a store with a cluster id.
type clusterStore struct {
	session.Store
	id string
}

func (s *clusterStore) ClusterID() []byte { return []byte(s.id) }

// TestOneGroupPerServer checks that an agent with the address of another group's
// server returns an error and changes nothing, and that a server can move to
// another group.
func TestOneGroupPerServer(t *testing.T) {
	t.Parallel()
	// In strict mode there is no grace, which would change a setting during the test.
	strict := func(c *failover.Conf) { c.Strict = true }
	g := newGroupWith(t, 1, strict, func(n *node) { n.cfg.Store = &clusterStore{Store: n.st, id: "one"} })
	m, _ := g.awaitMaster(0)
	m.redis.Do("SET", "a", "1")
	conf := failover.DefaultConf()
	slow(&conf)
	conf.Nodes = 1
	other := fakestore.New()
	for _, st := range []*fakestore.Store{g.store, other} {
		if _, err := failover.Init(t.Context(), st.Client(), "shop", conf); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := failover.Init(t.Context(), other.Client(), "g", conf); err != nil {
		t.Fatal(err)
	}
	// join returns the error of an agent of another group.
	join := func(t *testing.T, group string, st session.Store, dir string) error {
		cfg := m.cfg
		cfg.Group = group
		cfg.Name = "x"
		cfg.Store = st
		cfg.Dir = dir
		a, err := Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()
		for {
			changed := a.f.Changed()
			if v := a.f.View(); len(v.Nodes) > 0 && v.Register.State == failover.Running {
				cancel()
				return <-ended
			}
			select {
			case err := <-ended:
				return err
			case <-changed:
			}
		}
	}
	settings := m.redis.Do("CONFIG", "GET", "*")
	for _, tt := range []struct {
		name, group string
		st          session.Store
		want        string
	}{
		{"in the same store", "shop", &clusterStore{Store: g.store.Client(), id: "one"}, "it belongs to group g"},
		{"in another store", "shop", &clusterStore{Store: other.Client(), id: "two"}, "it belongs to group g"},
		{"a group with the same name", "g", &clusterStore{Store: other.Client(), id: "two"}, "it belongs to group g of another doozer cluster"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if err := join(t, tt.group, tt.st, t.TempDir()); !errors.Is(err, ErrTaken) || !strings.Contains(err.Error(), tt.want) {
				t.Error(err)
			}
			if got := m.redis.Do("CONFIG", "GET", "*"); got != settings {
				t.Errorf("the settings of Redis were changed:\n%s\n%s", settings, got)
			}
		})
	}
	t.Run("both start at the same time", func(t *testing.T) {
		late := testEnv(t, m.agent.redis.target)
		late.cfg.Group = "shop"
		if err := late.claim(t.Context(), &failover.View{}); err == nil || m.redis.Do("CONFIG", "GET", "*") != settings {
			t.Errorf("%v, with the mark %s", err, m.redis.Do("CONFIG", "GET", markSetting))
		}
	})
	m.stop()
	t.Run("after the store was replaced", func(t *testing.T) {
		if err := join(t, "g", &clusterStore{Store: other.Client(), id: "two"}, m.cfg.Dir); err != nil {
			t.Error(err)
		}
	})
	t.Run("after a restart, another group is faster", func(t *testing.T) {
		m.redis.Kill()
		m.redis.Run()
		st := &clusterStore{Store: g.store.Client(), id: "one"}
		if err := join(t, "shop", st, t.TempDir()); err != nil {
			t.Error(err)
		}
		m.start()
		if err := <-m.ended; !errors.Is(err, ErrTaken) {
			t.Errorf("the agent of the first group: %v", err)
		}
		m.ended <- nil // for stop
	})
}

func TestMark(t *testing.T) {
	m := ownerMark{"0a", "ABC", "a_b.c-dUX_XU"}
	if got, ok := parseMark(m.String()); !ok || got != m {
		t.Errorf("%s: %+v, %t", m, got, ok)
	}
	for _, text := range []string{"", "example.com", "doozer.a.b", "host.a.b.c"} {
		if m, ok := parseMark(text); ok {
			t.Errorf("%q: %+v", text, m)
		}
	}
}
