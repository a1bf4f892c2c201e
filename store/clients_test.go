package store

import (
	"errors"
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

func (r *rig) register() uint64 {
	r.t.Helper()
	res, _ := r.apply(Command{Kind: Register})
	if res.Err != nil || res.Client == 0 {
		r.t.Fatalf("register: %+v", res)
	}
	return res.Client
}

// writeOnce applies a write of client with seq and ack.
func (r *rig) writeOnce(client, seq, ack uint64, ops ...string) (Result, []*Event) {
	r.t.Helper()
	return r.apply(Command{Kind: Write, Client: client, Seq: seq, Ack: ack, Ops: parseOps(ops...)})
}

// TestExactlyOnce applies a sequence of writes by one client with a window of 4.
func TestExactlyOnce(t *testing.T) {
	r := newRig(t)
	r.configure(Config{ClientWindow: 4})
	id := r.register()
	for i, row := range []struct {
		seq, ack uint64
		op       string
		want     Code
		rev      int64 // in the result or in the error
		applied  bool
	}{
		{1, 0, "/a=1", OK, 1, true},
		{1, 0, "/a=1", OK, 1, false},
		{3, 0, "/a=3", OK, 2, true}, // out of order
		{2, 0, "-/x", NoEnt, 0, false},
		{2, 0, "-/x", NoEnt, 0, false},
		{3, 1, "/a=3", OK, 2, false},
		{5, 1, "/a=5", ClientExpired, 0, false}, // beyond the window
		{5, 2, "/a=5", OK, 3, true},             // the ack has moved the window
		{1, 0, "/a=1", ClientExpired, 0, false}, // below the floor
		{2, 0, "-/x", NoEnt, 0, false},
		{3, 0, "/a=3", OK, 2, false},
		{9, 9, "/a=9", OK, 4, true},
		{5, 2, "/a=5", ClientExpired, 0, false},
		{12, 0, "/a=12", OK, 5, true},
		{13, 0, "/a=13", ClientExpired, 0, false},
		{10, 10, "/a/b=10", NotDir, 0, false},
		{9, 9, "/a=9", ClientExpired, 0, false},
		{10, 10, "/a/b=10", NotDir, 0, false},
		{12, 0, "/a=12", OK, 5, false},
		{1 << 63, 1 << 63, "/a=z", OK, 6, true},
		{1<<64 - 1, 1<<64 - 1, "/a=z", OK, 7, true},
		{1<<64 - 1, 0, "/a=z", OK, 7, false},
	} {
		res, events := r.writeOnce(id, row.seq, row.ack, row.op)
		checkInvariants(t, r.s)
		code := OK
		if res.Err != nil {
			code = res.Err.Code
		}
		if code != row.want || res.Rev != row.rev || (len(events) > 0) != row.applied {
			t.Fatalf("%d: %+v: %+v %v", i, row, res, res.Err)
		}
	}
}

// TestRepeatedRefusal repeats a rejected write. The result stays the same although
// the tree has changed. It includes the file from the first attempt while that
// version can be read.
func TestRepeatedRefusal(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 3})
	r.must("/lock=mine")
	id := r.register()
	c := Command{Kind: Write, Client: id, Seq: 1, Ops: parseOps("/x=1"),
		Conds: []Condition{{Path: "/y", Kind: Missing}, {Path: "/lock", Kind: Missing}}}
	first, _ := r.apply(c)
	check := func(res Result, present bool) {
		t.Helper()
		err := res.Err
		if err == nil || err.Code != RevMismatch || err.Path != "/lock" || err.Rev != 1 || err.Index != 1 || err.Op {
			t.Fatalf("%+v", err)
		}
		if (err.Present != nil) != present || present && err.Present != first.Err.Present {
			t.Fatalf("present %+v", err.Present)
		}
	}
	check(first, true)
	r.must("-/lock")
	res, _ := r.apply(c)
	check(res, true)
	for i := range 5 {
		r.must(fmt.Sprintf("/x=%d", i))
	}
	res, _ = r.apply(c)
	check(res, false)
	// A client that reuses a sequence number gets an error, and nothing panics.
	res, _ = r.apply(Command{Kind: Write, Client: id, Seq: 1, Ops: parseOps("/x=1")})
	if res.Err == nil || res.Err.Code != RevMismatch {
		t.Fatalf("%+v", res)
	}
}

func TestClientTTL(t *testing.T) {
	r := newRig(t)
	r.configure(Config{ClientTTL: 10e9})
	a, b := r.register(), r.register() // at 2 s and 3 s
	if a != 1 || b != 2 {
		t.Fatalf("ids %d %d", a, b)
	}
	r.now = 9e9
	if res, _ := r.writeOnce(a, 1, 0, "/a=1"); res.Err != nil { // at 10 s
		t.Fatal(res.Err)
	}
	r.now = 12e9
	r.apply(Command{Kind: Nop}) // at 13 s: b has been idle for exactly 10 s
	if r.s.Clients() != 2 {
		t.Fatalf("%d clients", r.s.Clients())
	}
	r.apply(Command{Kind: Nop})
	if r.s.Clients() != 1 {
		t.Fatalf("%d clients", r.s.Clients())
	}
	if res, _ := r.writeOnce(b, 1, 0, "/a=1"); !errors.Is(res.Err, ErrClientExpired) {
		t.Fatalf("%+v", res)
	}
	r.now = 5e9 // a clock that goes back has no effect
	if res, _ := r.writeOnce(a, 1, 0, "/a=1"); res.Err != nil || res.Rev != 1 {
		t.Fatalf("%+v", res)
	}
	r.now = 100e9
	if res, _ := r.writeOnce(a, 1, 0, "/a=1"); !errors.Is(res.Err, ErrClientExpired) {
		t.Fatalf("%+v", res)
	}
	if c := r.register(); c != 3 {
		t.Fatalf("id %d is not new", c)
	}
}

func TestMaxClients(t *testing.T) {
	r := newRig(t)
	r.configure(Config{MaxClients: 3})
	a, b, c := r.register(), r.register(), r.register()
	r.writeOnce(a, 1, 0, "/a=1") // b is idle longest
	d := r.register()
	for client, want := range map[uint64]bool{a: true, b: false, c: true, d: true} {
		if (r.s.clients.byID[client] != nil) != want {
			t.Errorf("client %d: %v", client, !want)
		}
	}
	r.configure(Config{MaxClients: 1})
	if r.s.Clients() != 1 || r.s.clients.byID[d] == nil {
		t.Errorf("%d clients", r.s.Clients())
	}
	checkInvariants(t, r.s)
}

// TestShareOfClients checks that an owner with more than half of all clients can't
// displace others, even after a restore.
func TestShareOfClients(t *testing.T) {
	r := newRig(t)
	r.configure(Config{MaxClients: 6})
	r.rule("/ctl/access/web=write /a")
	register := func(owner string) uint64 {
		res, _ := r.apply(Command{Kind: Register, Author: owner, Checked: uint64(r.s.Rules() + 1)})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		return res.Client
	}
	api := []uint64{register("api"), register("api"), register("api")}
	for i := range 20 {
		if i == 10 {
			var err error
			if r.s, err = snapshot(t, r.s).load(r.s.Index()); err != nil {
				t.Fatal(err)
			}
		}
		register("web")
		checkInvariants(t, r.s)
	}
	for _, id := range api {
		if r.s.clients.byID[id] == nil {
			t.Errorf("client %d was removed in favor of another owner's", id)
		}
	}
	register("ops") // ops has less than half of the clients, so the client idle longest is removed
	if r.s.clients.byID[api[0]] != nil || r.s.Clients() != 6 {
		t.Errorf("%d clients", r.s.Clients())
	}
}

// TestMaxResults checks that idle clients are removed when there are too many
// results.
func TestMaxResults(t *testing.T) {
	need.Tier(t, need.All)
	need.NoRace(t, "it has one goroutine")
	s := New()
	apply := func(c Command) Result {
		res, _ := s.Apply(s.Index()+1, 1, c.Append(nil))
		return res
	}
	apply(Command{Kind: Configure, Config: &Config{ClientWindow: maxClientWindow, History: 10}})
	first := uint64(0)
	for range MaxResults/maxClientWindow + 2 {
		id := apply(Command{Kind: Register}).Client
		if first == 0 {
			first = id
		}
		for seq := range uint64(maxClientWindow) {
			if res := apply(Command{Kind: Write, Client: id, Seq: seq + 1, Conds: []Condition{{Path: "/a"}}}); res.Err != nil {
				t.Fatal(res.Err)
			}
		}
		if s.clients.results > MaxResults {
			t.Fatalf("%d results", s.clients.results)
		}
	}
	if s.clients.byID[first] != nil {
		t.Error("the client idle longest was not removed")
	}
	checkInvariants(t, s)
}

func TestUnknownClient(t *testing.T) {
	r := newRig(t)
	for _, id := range []uint64{1, 99} {
		if res, _ := r.writeOnce(id, 1, 0, "/a=1"); !errors.Is(res.Err, ErrClientExpired) || r.s.Rev() != 0 {
			t.Errorf("client %d: %+v", id, res)
		}
	}
}

// TestEpoch raises the epoch, as a restore does. Ids that were assigned after the
// backup must not be assigned again.
func TestEpoch(t *testing.T) {
	r := newRig(t)
	first := r.register()
	r.configure(Config{Epoch: 1})
	if res, _ := r.writeOnce(first, 1, 0, "/a=0"); res.Err != nil {
		t.Fatal("the first epoch removed the clients of epoch 0")
	}
	before := r.register()
	r.writeOnce(before, 1, 0, "/a=1")
	d := records{}
	save(t, r.s, d)
	lost := r.register() // registered after the backup
	restored, err := d.load(r.index)
	if err != nil {
		t.Fatal(err)
	}
	r.s = restored
	r.configure(Config{Epoch: 2})
	for _, id := range []uint64{first, before, lost} {
		if res, _ := r.writeOnce(id, 2, 0, "/a=2"); !errors.Is(res.Err, ErrClientExpired) {
			t.Fatalf("client %d of the old epoch: %+v", id, res)
		}
	}
	if n := r.s.Clients(); n != 0 || r.s.clients.results != 0 {
		t.Fatalf("%d clients, %d results", n, r.s.clients.results)
	}
	save(t, r.s, d)
	sameRecords(t, "captured", d, snapshot(t, r.s))
	if id := r.register(); id != 2*epochClients+1 {
		t.Fatalf("client %d", id)
	}
	// A Configure that does not raise the epoch has no effect on clients.
	r.configure(Config{Epoch: 2, History: 50})
	r.configure(Config{Epoch: 0})
	if res, _ := r.writeOnce(2*epochClients+1, 1, 0, "/a=3"); res.Err != nil {
		t.Fatal(res.Err)
	}
	r.configure(Config{Epoch: maxEpoch})
	if id := r.register(); id != maxEpoch*epochClients+1 {
		t.Fatalf("client %d", id)
	}
	if res, _ := r.apply(Command{Kind: Configure, Config: &Config{Epoch: maxEpoch + 1}}); !errors.Is(res.Err, ErrBadRequest) {
		t.Fatalf("an epoch above the maximum: %+v", res)
	}
	checkInvariants(t, r.s)
	d = snapshot(t, r.s)
	if _, err := d.load(r.index); err != nil {
		t.Fatal(err)
	}
	m := r.s.meta()
	m.lastClient = 5
	d[string(metaKey)] = string(m.record())
	if _, err := d.load(r.index); !errors.Is(err, ErrDamaged) {
		t.Fatalf("clients of an earlier epoch: %v", err)
	}
}

// TestClientEdges uses a client exactly at its TTL, and a table exactly at its
// limits.
func TestClientEdges(t *testing.T) {
	r := newRig(t)
	r.configure(Config{ClientTTL: 10e9, MaxClients: 2, ClientWindow: 1})
	id := r.register()
	r.now += 9e9
	if res, _ := r.writeOnce(id, 1, 0, "/a=1"); res.Err != nil { // idle for exactly the TTL
		t.Fatal(res.Err)
	}
	r.now += 9e9 + 1
	if res, _ := r.writeOnce(id, 2, 2, "/a=2"); !errors.Is(res.Err, ErrClientExpired) {
		t.Fatalf("idle for a nanosecond longer than the TTL: %+v", res)
	}
	one, two := r.register(), r.register()
	if res, _ := r.writeOnce(one, 1, 0, "-/none"); res.Err == nil || res.Err.Code != NoEnt {
		t.Fatalf("%+v", res) // a rejected write also counts as a use
	}
	three := r.register() // two has been idle longest
	for id, want := range map[uint64]Code{one: NoEnt, two: ClientExpired, three: NoEnt} {
		if res, _ := r.writeOnce(id, 1, 0, "-/none"); res.Err == nil || res.Err.Code != want {
			t.Fatalf("client %d: %+v, want %v", id, res, want)
		}
	}
	if res, _ := r.writeOnce(three, 2, 0, "/a=3"); !errors.Is(res.Err, ErrClientExpired) {
		t.Fatalf("beyond a client window of 1: %+v", res)
	}
	if res, _ := r.writeOnce(three, 2, 2, "/a=3"); res.Err != nil {
		t.Fatalf("after the ack moved the window: %+v", res)
	}
}

// TestClientsThatComeAndGo checks that the list of changed clients stays short,
// however many clients are registered and removed between two Captures.
func TestClientsThatComeAndGo(t *testing.T) {
	r := newRig(t)
	r.configure(Config{MaxClients: 10})
	longest := 0
	for range 1000 {
		r.register()
		longest = max(longest, cap(r.s.clients.changed))
	}
	if longest > 100 {
		t.Errorf("the list for the next Capture has room for %d clients, but there are only 10", longest)
	}
	if n := len(r.s.clients.capture()); n != 10 {
		t.Errorf("%d records for 10 clients", n)
	}
	// The next Capture deletes the clients that already have records.
	for range 20 {
		r.register()
	}
	deleted := 0
	for _, rec := range r.s.clients.capture() {
		if rec.value == nil {
			deleted++
		}
	}
	if deleted != 10 {
		t.Errorf("%d records deleted, want 10", deleted)
	}
}
