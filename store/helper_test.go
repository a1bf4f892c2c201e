package store

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// rig applies commands to a store. Each command is a log entry, and log time
// advances by a second for each.
type rig struct {
	t     testing.TB
	s     *Store
	index uint64
	now   int64
}

func newRig(t testing.TB) *rig { return &rig{t: t, s: New()} }

func (r *rig) apply(c Command) (Result, []*Event) {
	r.t.Helper()
	r.index++
	r.now += 1e9
	res, events := r.s.Apply(r.index, r.now, c.Append(nil))
	if res.Err != nil && res.Rev != 0 || res.Err == nil && res.Rev == 0 && r.s.Rev() != 0 {
		r.t.Fatalf("want either a rev or an error: %+v", res)
	}
	return res, events
}

// write applies a write with the operations in ops. See parseOps.
func (r *rig) write(ops ...string) (Result, []*Event) {
	r.t.Helper()
	return r.apply(Command{Kind: Write, Ops: parseOps(ops...), Author: "me"})
}

// must is like write, but fails the test if the write is rejected. It returns the
// new rev.
func (r *rig) must(ops ...string) int64 {
	r.t.Helper()
	res, _ := r.write(ops...)
	if res.Err != nil {
		r.t.Fatalf("%v: %v", ops, res.Err)
	}
	return res.Rev
}

// system writes a file below /ctl.
func (r *rig) system(path, value string) {
	r.t.Helper()
	if res, _ := r.apply(Command{Kind: System, Author: "admin", Ops: []Op{{Path: path, Value: []byte(value)}}}); res.Err != nil {
		r.t.Fatal(res.Err)
	}
}

func (r *rig) configure(c Config) {
	r.t.Helper()
	if res, _ := r.apply(Command{Kind: Configure, Config: &c}); res.Err != nil {
		r.t.Fatal(res.Err)
	}
}

// parseOps parses "path=value" as a set and "-path" as a delete.
func parseOps(specs ...string) []Op {
	var ops []Op
	for _, spec := range specs {
		if spec[0] == '-' {
			ops = append(ops, Op{Path: spec[1:], Del: true})
			continue
		}
		path, value, _ := bytes.Cut([]byte(spec), []byte("="))
		ops = append(ops, Op{Path: string(path), Value: value})
	}
	return ops
}

// records is a set of records, like a checkpoint.
type records map[string]string

func (d records) put(key, value []byte) error {
	d[string(key)] = string(value)
	return nil
}

func (d records) del(key []byte) error {
	delete(d, string(key))
	return nil
}

func (d records) keys() []string { return slices.Sorted(maps.Keys(d)) }

// load creates a store from d.
func (d records) load(index uint64) (*Store, error) {
	l := NewLoader()
	for _, k := range d.keys() {
		key, value := []byte(k), []byte(d[k])
		if err := l.Add(key, value); err != nil {
			return nil, err
		}
		clear(key) // Add must have copied what it keeps
		clear(value)
	}
	s, err := l.Finish(index)
	if err != nil {
		return nil, err
	}
	if err := d.check(); err != nil {
		// This is not ErrDamaged, or the Checker would hide what the Loader misses.
		return nil, errors.New("a Checker rejects what a Loader accepts: " + err.Error())
	}
	return s, nil
}

// snapshot returns all records of s. It fails if they are out of order.
func snapshot(t testing.TB, s *Store) records {
	t.Helper()
	d := records{}
	last := ""
	err := s.Snapshot(func(key, value []byte) error {
		if string(key) <= last {
			return fmt.Errorf("%q after %q", key, last)
		}
		last = string(key)
		return d.put(key, value)
	})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// save writes a Capture of s to d. It fails if the records are out of order.
func save(t testing.TB, s *Store, d records) {
	t.Helper()
	last := ""
	in := func(key []byte) error {
		if string(key) <= last {
			return fmt.Errorf("%q after %q", key, last)
		}
		last = string(key)
		return nil
	}
	err := s.Capture().Records(func(key, value []byte) error {
		d.put(key, value)
		return in(key)
	}, func(key []byte) error {
		d.del(key)
		return in(key)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// sameRecords fails unless got and want are equal.
func sameRecords(t testing.TB, what string, got, want records) {
	t.Helper()
	if maps.Equal(got, want) {
		return
	}
	for _, k := range want.keys() {
		if v, ok := got[k]; !ok || v != want[k] {
			t.Errorf("%s: %q: got %q (%v), want %q", what, k, v, ok, want[k])
		}
	}
	for _, k := range got.keys() {
		if _, ok := want[k]; !ok {
			t.Errorf("%s: unexpected %q", what, k)
		}
	}
	t.FailNow()
}

// checkInvariants checks the invariants documented for Store, node and directory.
func checkInvariants(t testing.TB, s *Store) {
	t.Helper()
	var files, versions int64
	var sum uint64
	for _, n := range s.nodes {
		path := n.path
		if s.nodes[path] != n {
			t.Fatalf("node %q is missing in the map", path)
		}
		if (n.parent == nil) != (path == "") || n != s.root && n.head == nil && n.dir == nil {
			t.Fatalf("node %q has no parent, or is empty", path)
		}
		for i, e := range append(slices.Clone(n.past), n.head) {
			if e == nil {
				continue
			}
			versions++
			sum += e.hash
			if e.hash != e.computeHash() || e.Path() != path {
				t.Fatalf("version %+v of %q: wrong hash or path", e, path)
			}
			if s.level < 4 && e.base != (e.Rev <= s.baseOf(path).rev) {
				t.Fatalf("version %d of %q: base is %t at horizon %d", e.Rev, path, e.base, s.baseOf(path).rev)
			}
			if e.base && (i > 0 || e.Del() && (s.level < 4 || e == n.head)) {
				t.Fatalf("version %d of %q can't be a base", e.Rev, path)
			}
		}
		if n.file() != nil {
			files++
		}
		if n.dir != nil {
			checkDirectory(t, s, n)
		}
	}
	if files != s.files || versions != s.versions || sum != s.hashSum {
		t.Fatalf("files %d versions %d, counted %d %d", s.files, s.versions, files, versions)
	}
	for _, c := range s.history.changes[s.history.first:] {
		if !c.discarded() && c.node.version(c.event.Rev) != c.event {
			t.Fatalf("the history has the wrong node for %q", c.event.Path())
		}
	}
	results := 0
	owned := map[string]int{}
	for _, c := range s.clients.byID {
		results += len(c.results)
		if c.owner != "" {
			owned[c.owner]++
		}
	}
	for owner, n := range owned {
		if l := s.clients.owners[owner]; l == nil || l.Len() != n {
			t.Fatalf("%s has %d clients, but its list has a different number", owner, n)
		}
	}
	if len(owned) != len(s.clients.owners) {
		t.Fatalf("%d owners, counted %d", len(owned), len(s.clients.owners))
	}
	if results != s.clients.results || len(s.clients.byID) > s.config.MaxClients {
		t.Fatalf("%d results of %d clients, counted %d", s.clients.results, len(s.clients.byID), results)
	}
	if s.rev > 0 && s.oldest >= s.rev || s.level < 4 && s.history.revs > max(s.config.History, 1) {
		t.Fatalf("oldest %d at rev %d", s.oldest, s.rev)
	}
	checkCharges(t, s)
}

func checkDirectory(t testing.TB, s *Store, n *node) {
	t.Helper()
	var hash uint64
	var entries int64
	kids := 0
	last := ""
	var present []*node
	for cur := n.dir.seek("", false); ; {
		kid := cur.next()
		if kid == nil {
			break
		}
		kids++
		if kid.path <= last || kid.parent != n || s.nodes[kid.path] != kid {
			t.Fatalf("child %q of %q is out of order or has the wrong parent", kid.path, n.path)
		}
		last = kid.path
		if f := kid.file(); f != nil {
			hash += f.hash
			entries++
		}
		if kid.dir != nil {
			hash += kid.dir.hash
		}
		if kid.isDir() {
			entries++
		}
		if kid.isDir() || kid.file() != nil {
			present = append(present, kid)
		}
		if kid.isDir() && kid.file() != nil {
			t.Fatalf("%q is a file and a directory", kid.path)
		}
	}
	if kids == 0 && n != s.root || hash != n.dir.hash || entries != n.dir.entries {
		t.Fatalf("directory %q: %d entries, counted %d, or the wrong hash", n.path, n.dir.entries, entries)
	}
	if kept := slices.Concat(n.dir.present.chunks...); !slices.Equal(kept, present) {
		t.Fatalf("directory %q: %d entries exist, its list has %d", n.path, len(present), len(kept))
	}
	oldest := s.baseOf(n.path).rev
	switch {
	case s.level >= 4:
		oldest = n.dir.lost.rev
	case n == s.root: // it keeps the counts of all sections
		oldest, _ = s.basesOf(nil)
	}
	for i, c := range n.dir.pastCounts {
		if c.rev <= oldest || i > 0 && c.rev <= n.dir.pastCounts[i-1].rev {
			t.Fatalf("directory %q: counts %v, oldest %d", n.path, n.dir.pastCounts, s.oldest)
		}
	}
}
