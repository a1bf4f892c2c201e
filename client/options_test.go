package client

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
)

func TestDialOptionsAndLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		var log strings.Builder
		agent := grpc.WithUserAgent("custom")
		cl := c.open(t, WithDialOptions(agent), WithLogger(slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))))
		mustSet(t, cl, "/x", "1")
		cl.Close()
		if !strings.Contains(log.String(), "calls go to") || len(cl.cfg.dial) != 2 {
			t.Errorf("log: %s", log.String())
		}
	})
}

// Each option sets the right field of the request.
func TestOptionsOnTheWire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		synctest.Wait() // the client has read the members
		var last *doozerpb.Request
		requests := make(chan *doozerpb.Request, 10)
		c.nodes[0].setHook(func(r *doozerpb.Request) fault { requests <- r; return fault{} })
		ctx := t.Context()
		for _, test := range []struct {
			name string
			call func()
			ok   func(r *doozerpb.Request) bool
		}{
			{"get at", func() { cl.Get(ctx, "/x", AtRev(7)) }, func(r *doozerpb.Request) bool { return r.GetGet().GetRev() == 7 && !r.GetGet().GetLocal() }},
			{"get local", func() { cl.Get(ctx, "/x", Local()) }, func(r *doozerpb.Request) bool { return r.GetGet().GetLocal() && r.GetGet().GetRev() == 0 }},
			{"stat", func() { cl.Stat(ctx, "/x", AtRev(7), Local()) }, func(r *doozerpb.Request) bool {
				return r.GetStat().GetRev() == 7 && r.GetStat().GetLocal()
			}},
			{"rev", func() { cl.Rev(ctx, Local()) }, func(r *doozerpb.Request) bool { return r.GetRev().GetLocal() }},
			{"walk", func() {
				for range cl.Walk(ctx, "/x", NoValues(), AtRev(7)) {
				}
			}, func(r *doozerpb.Request) bool {
				return r.GetList().GetGlob() == "/x" && !r.GetList().GetValues() && r.GetList().GetRev() == 7
			}},
			{"set", func() { cl.Set(ctx, "/x", nil, IfMissing(), Message("m")) }, func(r *doozerpb.Request) bool {
				return r.GetSet().GetIf().GetKind() == doozerpb.If_MISSING && r.GetSet().GetMessage() == "m" && r.GetSet().GetId().GetSeq() > 1
			}},
			{"del", func() { cl.Del(ctx, "/x", IfRev(5)) }, func(r *doozerpb.Request) bool {
				return r.GetDel().GetIf().GetKind() == doozerpb.If_UNCHANGED && r.GetDel().GetIf().GetRev() == 5 && r.GetDel().GetId() != nil
			}},
			{"plain set", func() { cl.Set(ctx, "/x", nil) }, func(r *doozerpb.Request) bool {
				return r.GetSet().GetIf() == nil && r.GetSet().GetMessage() == ""
			}},
			{"plain get", func() { cl.Get(ctx, "/x") }, func(r *doozerpb.Request) bool { return !r.GetGet().GetLocal() && r.GetGet().GetRev() == 0 }},
		} {
			test.call()
			for last = <-requests; len(requests) > 0; {
				last = <-requests
			}
			if !test.ok(last) {
				t.Errorf("%s: %v", test.name, last)
			}
		}
		v := newEventMerger(WatchConfig{})
		cfg := WatchConfigOf(Local(), NoResync(), From(9), Progress(func(int64) {}))
		req := v.request("/**", cfg)
		if !req.GetLocal() || !req.GetNoResync() || cfg.From != 9 || cfg.Progress == nil {
			t.Errorf("watch: %v", req)
		}
	})
}

// A call is not retried after a node has denied it.
func TestDeniedStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		denied := status.Error(codes.PermissionDenied, "not you")
		c.nodes[0].setHook(func(r *doozerpb.Request) fault { return fault{cutBefore: r.GetGet() != nil || r.GetSet() != nil} })
		c.nodes[0].cutErr.Store(&denied)
		if _, err := cl.Get(t.Context(), "/x"); !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), "not you") {
			t.Errorf("get = %v", err)
		}
		if _, err := cl.Set(t.Context(), "/x", nil); !errors.Is(err, ErrUnknownOutcome) || !errors.Is(err, ErrDenied) {
			t.Errorf("set = %v", err)
		}
	})
}

// A call that finds no connection ends with the denial too, and not at its deadline.
// A denial from before the call does not count.
func TestDeniedConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		cl := c.open(t)
		mustSet(t, cl, "/x", "1")
		denied := status.Error(codes.PermissionDenied, "not you")
		c.nodes[0].setHook(func(*doozerpb.Request) fault { return fault{cutBefore: true} })
		c.nodes[0].cutErr.Store(&denied)
		_, first := cl.Get(t.Context(), "/x") // closes the connection
		_, get := cl.Get(t.Context(), "/x")
		_, set := cl.Set(t.Context(), "/x", nil)
		for _, err := range []error{first, get, set} {
			if !errors.Is(err, ErrDenied) || isAny(err, context.DeadlineExceeded, ErrUnknownOutcome) {
				t.Errorf("got %v; want ErrDenied, before the deadline and with a known outcome", err)
			}
		}
		c.nodes[0].setHook(func(*doozerpb.Request) fault { return fault{} })
		mustSet(t, cl, "/x", "2")
	})
}

func TestRoles(t *testing.T) {
	want := map[string]Role{"FOLLOWER": RoleFollower, "LEADER": RoleLeader, "CANDIDATE": RoleCandidate, "LEARNER": RoleLearner}
	for n, name := range doozerpb.StatusResponse_Role_name {
		if got := roleOf(doozerpb.StatusResponse_Role(n)); got != want[name] {
			t.Errorf("%s is %q", name, got)
		}
	}
}

// The configs have the values of all options, for wrappers and fakes.
func TestConfigs(t *testing.T) {
	if got, want := ReadConfigOf(AtRev(7), Local(), NoValues()), (ReadConfig{Rev: 7, Local: true, NoValues: true}); !reflect.DeepEqual(got, want) {
		t.Errorf("read: %+v", got)
	}
	logConfig := LogConfig{From: 2, To: 3, Last: 4, Local: true, NoValues: true}
	if got, want := LogConfigOf(Local(), NoValues(), From(2), To(3), Last(4)), logConfig; !reflect.DeepEqual(got, want) {
		t.Errorf("log: %+v", got)
	}
	watchConfig := WatchConfig{From: 5, Snapshot: true, Local: true, NoResync: true}
	if got, want := WatchConfigOf(From(5), Snapshot(), Local(), NoResync()), watchConfig; !reflect.DeepEqual(got, want) {
		t.Errorf("watch: %+v", got)
	}
	called := 0
	ReadConfigOf(Served(func(Header) { called++ })).Served(Header{})
	LogConfigOf(Served(func(Header) { called++ })).Served(Header{})
	WatchConfigOf(Progress(func(int64) { called++ })).Progress(1)
	if called != 3 {
		t.Errorf("%d of 3 functions were called", called)
	}
	if !reflect.DeepEqual(ReadConfigOf(), ReadConfig{}) ||
		!reflect.DeepEqual(WatchConfigOf(), WatchConfig{NoResync: true}) || !reflect.DeepEqual(LogConfigOf(), LogConfig{}) {
		t.Error("the config without options is not empty")
	}
}

// All conditions in the options must hold.
func TestWriteConfig(t *testing.T) {
	for _, test := range []struct {
		name string
		opts []WriteOption
		want WriteConfig
	}{
		{"nothing", nil, WriteConfig{}},
		{"a message", []WriteOption{Message("why")}, WriteConfig{Message: "why"}},
		{"a rev", []WriteOption{Message("why"), IfRev(7)}, WriteConfig{If: Cond{Kind: CondUnchanged, Rev: 7}, Message: "why"}},
		{"missing, twice", []WriteOption{IfMissing(), IfMissing()}, WriteConfig{If: Cond{Kind: CondMissing}}},
		{"exists", []WriteOption{IfExists()}, WriteConfig{If: Cond{Kind: CondUnchanged, Rev: math.MaxInt64}}},
		{"two revs", []WriteOption{IfRev(7), IfRev(9)}, WriteConfig{If: Cond{Kind: CondUnchanged, Rev: 7}}},
		{"exists at a rev", []WriteOption{IfRev(7), IfExists()}, WriteConfig{If: Cond{Kind: CondUnchanged, Rev: 7}}},
	} {
		if got, err := WriteConfigOf(test.opts...); err != nil || got != test.want {
			t.Errorf("%s: %+v, %v", test.name, got, err)
		}
	}
	for _, opts := range [][]WriteOption{{IfMissing(), IfRev(1 << 40)}, {IfRev(1), IfMissing()}, {IfExists(), IfMissing()}} {
		if _, err := WriteConfigOf(opts...); !errors.Is(err, ErrBadRequest) {
			t.Errorf("%v: %v", opts, err)
		}
	}
}
