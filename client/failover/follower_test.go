package failover

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
)

// TestFollower checks that the view has all files of the group and the state of the
// sessions, and follows their changes.
func TestFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := fakestore.New()
		c := st.Client()
		ctx := t.Context()
		s, err := session.Open(ctx, c, session.TTL(2*time.Second), session.Anonymous())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		f, err := Follow(ctx, c, "g")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if v := f.View(); v.Epoch != 0 || v.HasConf || v.Conf != DefaultConf() || !v.Fresh {
			t.Fatalf("%+v", v)
		}
		if _, err := Init(ctx, c, "g", DefaultConf()); err != nil {
			t.Fatal(err)
		}
		if _, err := Init(ctx, c, "g", DefaultConf()); !errors.Is(err, ErrExists) {
			t.Fatal(err)
		}
		p := Paths("g")
		st.Set(p.Node("b"), string(Node{Name: "b", Addr: "h:2", Session: "gone"}.Encode()))
		st.Set(p.Node("a"), string(Node{Name: "a", Addr: "h:1", Session: s.ID()}.Encode()))
		st.Set(p.Stat("a"), string(Stat{Role: RoleMaster}.Encode()))
		st.Set(p.Stat("c"), "{")
		rev := st.Set(p.Register(), string(Register{State: Running, Node: "a", Addr: "h:1", Session: s.ID()}.Encode()))
		v := awaitView(t, f, func(v View) bool { return v.Epoch == rev && !v.Nodes[1].Alive })
		if len(v.Nodes) != 2 || !v.Nodes[0].Alive || !v.MasterAlive || v.Nodes[0].Stat.Role != RoleMaster || len(v.Problems) != 1 {
			t.Fatalf("%+v", v)
		}
		if m, ok := v.Master(); !ok || m.Addr != "h:1" {
			t.Fatalf("%+v", m)
		}
		synctest.Sleep(time.Minute)
		if v := f.View(); !v.Fresh || !v.MasterAlive {
			t.Fatalf("%+v", v)
		}
		s.Close()
		awaitView(t, f, func(v View) bool { return !v.MasterAlive && !v.Nodes[0].Alive })
		c.Cut()
		synctest.Sleep(3 * time.Second)
		if f.View().Fresh {
			t.Error("fresh without a store")
		}
		c.Heal()
		synctest.Sleep(3 * time.Second)
		if !f.View().Fresh {
			t.Error("not fresh with a store")
		}
	})
}

// TestFollowerSeesEndOfSession checks that the view shows the end of a session at once, also just
// after the Follower has replaced its watch.
func TestFollowerSeesEndOfSession(t *testing.T) {
	for age := time.Duration(0); age < 3*sessionWatch; age += 500 * time.Millisecond {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			s, err := session.Open(t.Context(), st.Client(), session.Anonymous())
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			st.Set(Paths("g").Node("a"), string(Node{Name: "a", Addr: "h:1", Session: s.ID()}.Encode()))
			f, err := Follow(t.Context(), st.Client(), "g")
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			synctest.Sleep(age)
			if !f.View().Nodes[0].Alive {
				t.Errorf("after %v, a live agent counts as dead", age)
			}
			s.Close()
			synctest.Wait()
			if f.View().Nodes[0].Alive {
				t.Errorf("after %v, a dead agent counts as alive", age)
			}
		})
	}
}

// TestFollowerBids checks that the view has only the bids of the current election,
// and keeps them while the winner is being promoted.
func TestFollowerBids(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := fakestore.New()
		c := st.Client()
		f, err := Follow(t.Context(), c, "g")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		p := Paths("g")
		e := st.Set(p.Register(), string(Register{State: Electing}.Encode()))
		st.Set(p.Bid(e-1, "a"), string(Bid{Offset: 1}.Encode()))
		st.Set(p.Bid(e, "b"), string(Bid{Offset: 2}.Encode()))
		v := awaitView(t, f, func(v View) bool { return len(v.Bids) == 1 })
		if v.Bids[0].Node != "b" || v.Bids[0].Offset != 2 {
			t.Fatalf("%+v", v.Bids)
		}
		st.Set(p.Register(), string(Register{State: Promoting, Node: "b", Addr: "h:1", Session: "s", Election: e}.Encode()))
		awaitView(t, f, func(v View) bool { return v.Register.State == Promoting && len(v.Bids) == 1 })
		st.Del(p.Bid(e, "b"))
		awaitView(t, f, func(v View) bool { return len(v.Bids) == 0 })
	})
}

// The view omits agents that died before they joined. It must not keep discovering them.
func TestFollowerRemembersTheDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := fakestore.New()
		p := Paths("g")
		st.Set(p.Stat("a"), string(Stat{Session: "gone"}.Encode()))
		f, err := Follow(t.Context(), st.Client(), "g")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		synctest.Wait()
		before := st.Count().Gets
		st.Set(p.Conf(), string(DefaultConf().Encode()))
		synctest.Wait()
		if reads := st.Count().Gets - before; reads > 0 {
			t.Errorf("a change of another file causes %d reads of the session", reads)
		}
	})
}

func awaitView(t *testing.T, f *Follower, ok func(View) bool) View {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	v, err := f.Wait(ctx, ok)
	if err != nil {
		t.Fatalf("%v: %+v", err, v)
	}
	return v
}

func TestConf(t *testing.T) {
	if c, err := ParseConf([]byte(`{"nodes":5,"future":1}`)); err != nil || c.Nodes != 5 || c.TTLms != 2000 || c.Gate() != 5 {
		t.Error(c, err)
	}
	for _, text := range []string{
		``, `{"nodes":0}`, `{"nodes":10}`, `{"ttl_ms":999}`, `{"gate_lag_s":0}`, `{"gate_replicas":2}`,
		`{"sync":3}`, `{"sync":-1}`, `{"max_lag_bytes":-1}`, `{"bid_ms":0}`, `{"hang_ms":1}`,
		`{"flap_ms":-1}`, `{"v":2}`,
	} {
		if c, err := ParseConf([]byte(text)); err == nil {
			t.Errorf("%s: %+v", text, c)
		}
	}
}

func TestNames(t *testing.T) {
	for name, ok := range map[string]bool{"a": true, "0.-_z": true, "": false, "A": true, "a/b": false, "-a": false, ".": false, "ä": false} {
		if err := CheckNode(name); (err == nil) != ok || err != nil && !errors.Is(err, ErrBadName) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestGraceLagS(t *testing.T) {
	for _, tt := range []struct {
		conf Conf
		want int
	}{
		{DefaultConf(), 10},
		{Conf{GateLagS: 1, HangMs: 2500}, 3},
		{Conf{GateLagS: 5, HangMs: 2500}, 5},
		{Conf{GateLagS: 1, HangMs: 10_000, TTLms: 40_000}, 40},
		{Conf{GateLagS: 1, HangMs: 3_600_000}, 60},
		{Conf{GateLagS: 1, HangMs: 10_000, Strict: true}, 1},
	} {
		if got := tt.conf.GraceLagS(); got != tt.want {
			t.Errorf("GraceLagS of %s = %d, want %d", tt.conf.Encode(), got, tt.want)
		}
	}
}
