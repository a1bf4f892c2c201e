package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/server/address"
)

// TestWherePeersAreDialled checks that a peer is dialled at its address in
// --cluster, which may lead through a forwarded port, until the peer reports that
// it has moved.
func TestWherePeersAreDialled(t *testing.T) {
	dir := t.TempDir()
	id := &Identity{ID: 1, Name: "a", Members: []string{"a", "b"}, Addresses: map[string]string{"a": "h1:1", "b": "proxy:2"}}
	r, err := OpenRoster(dir, id)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ says, given, want string }{
		{"", "", "proxy:2"},
		{"h2:2", "", "proxy:2"}, // reported from the start, so it has not moved
		{"h2:2", "", "proxy:2"},
		{"h9:2", "", "h9:2"}, // moved
		{"", "", "h9:2"},     // also after a restart with the same --cluster
		{"", "other:2", "other:2"},
		{"h9:2", "", "other:2"},
		{"h2:2", "", "h2:2"},
	} {
		if c.says != "" {
			if _, err := r.SetReported(2, "b", c.says); err != nil {
				t.Fatal(err)
			}
		}
		id.movedNames = nil
		if c.given != "" {
			id.setAddresses([]address.Member{{Name: "a", Addr: "h1:1"}, {Name: "b", Addr: c.given}}, "")
		}
		if r, err = OpenRoster(dir, id); err != nil {
			t.Fatal(err)
		}
		if got := r.Peers()[2]; got != c.want {
			t.Errorf("b reports %q, --cluster %q: dialled at %q, want %q", c.says, c.given, got, c.want)
		}
	}
}

// TestListedAddress checks that a node dials the address in /ctl when that changes.
// Until then, it dials the address that the peer itself reports, which is newer.
func TestListedAddress(t *testing.T) {
	dir := t.TempDir()
	id := &Identity{ID: 1, Name: "a", Members: []string{"a", "b"}, Addresses: map[string]string{"a": "h1:1", "b": "h2:2"}}
	for _, c := range []struct{ listed, says, want string }{
		{"h2:2", "", "h2:2"},
		{"", "h9:2", "h9:2"},
		{"h2:2", "", "h9:2"}, // b could not update /ctl yet
		{"h9:2", "", "h9:2"},
		{"h5:2", "", "h5:2"}, // b moved while this node was down
	} {
		r, err := OpenRoster(dir, id)
		if err != nil {
			t.Fatal(err)
		}
		take := r.SetReported
		addr := c.says
		if c.listed != "" {
			take, addr = r.SetListed, c.listed
		}
		if got, err := take(2, "b", addr); err != nil || got != c.want {
			t.Errorf("/ctl %q, b reports %q: dialled at %q, %v; want %q", c.listed, c.says, got, err, c.want)
		}
	}
}

func FuzzPeerIncarnations(f *testing.F) {
	f.Add([]byte(`{"2": "a22ed7b115bcc57ff294c09f19f52d2d"}`))
	f.Add([]byte("{}"))
	f.Add([]byte("null"))
	f.Add([]byte(`{"2": null}`))
	f.Add([]byte(`{"-1": "a22ed7b115bcc57ff294c09f19f52d2d"}`))
	dir := f.TempDir()
	incarnation := make([]byte, 16)
	f.Fuzz(func(t *testing.T, data []byte) {
		pi, err := decodePeerIncarnations(dir, data)
		if err != nil {
			return
		}
		before := len(pi.known)
		_, known := pi.known[3]
		same, err := pi.Check(3, incarnation)
		if err != nil || known && len(pi.known) != before || !known && (!same || len(pi.known) != before+1) {
			t.Fatalf("%q: %v, %v, %v", data, same, err, pi.known)
		}
		if again, err := OpenPeerIncarnations(dir); !known && (err != nil || len(again.known) != len(pi.known)) {
			t.Fatalf("%q: read back as %v, %v", data, again, err)
		}
	})
}

func TestIncarnationsAreRemembered(t *testing.T) {
	dir := t.TempDir()
	open := func() *PeerIncarnations {
		pi, err := OpenPeerIncarnations(dir)
		if err != nil {
			t.Fatal(err)
		}
		return pi
	}
	check := func(pi *PeerIncarnations, id uint64, incarnation string, want bool) {
		t.Helper()
		if same, err := pi.Check(id, []byte(incarnation)); err != nil || same != want {
			t.Errorf("check(%d, %s) = %v, %v; want %v", id, incarnation, same, err, want)
		}
	}
	pi := open()
	const first, second = "the first of them", "another one here"
	check(pi, 2, first[:16], true)
	check(pi, 2, first[:16], true)
	check(pi, 2, second, false)
	pi = open()
	check(pi, 2, second, false)
	check(pi, 3, second, true)
	check(pi, 2, first[:16], true)

	for _, damaged := range []string{"{", "null", `{"2": "abc"}`, `{"0": "a22ed7b115bcc57ff294c09f19f52d2d"}`} {
		if err := os.WriteFile(filepath.Join(dir, peersFile), []byte(damaged), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenPeerIncarnations(dir); err == nil || !strings.Contains(err.Error(), "is damaged") {
			t.Errorf("the book %s: %v", damaged, err)
		}
	}
}
