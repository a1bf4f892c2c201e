package restore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// TestCheckNeeded checks which losses justify a recovery from node a.
func TestCheckNeeded(t *testing.T) {
	running := loopback.Listen(t)
	defer running.Close()
	for _, c := range []struct{ voters, lost, others, want string }{
		{"a b c", "b c", "", ""},
		{"a b c d e", "c d e", "b", ""},
		{"a b", "b", "", ""},
		{"a b c", "b", "", "a, c are a majority of a, b, c"},
		{"a b c", "", "", "--lost is missing: name the nodes whose disks are lost, such as --lost b,c"},
		{"a", "", "", "node a is the only voter, and needs no recovery"},
		{"a", "a", "", "no voter is lost: start a"},
		{"a b c", "b x", "", "x is not one of the other voters, b, c"},
		{"a b c", "a b", "", "a is not one of the other voters"},
		{"a b runs", "b runs", "", "node runs answers at " + running.Addr().String()},
	} {
		r := &Recovery{Name: "a"}
		for i, name := range strings.Fields(c.voters) {
			v := Voter{Name: name, Addr: loopback.Addr(t), PeerAddr: loopback.Addr(t), id: uint64(i + 1)}
			if name == "runs" {
				v.Addr = running.Addr().String()
			}
			r.Voters = append(r.Voters, v)
			r.voterSets.after = append(r.voterSets.after, v.id)
		}
		r.voterSets.before = r.voterSets.after
		err := r.checkNeeded([]*stoppedNode{{id: &datadir.Identity{Name: "a", ID: 1}, canStart: true}}, strings.Fields(c.lost))
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s, lost %s: %v, want %q", c.voters, c.lost, err, c.want)
		}
		if err == nil && strings.Join(r.Others, " ") != c.others {
			t.Errorf("%s, lost %s: others %v, want %s", c.voters, c.lost, r.Others, c.others)
		}
	}
}

// TestNewDir checks that a failed restore leaves a directory as it was, and that a new
// one replaces the files of a restore that was killed.
func TestNewDir(t *testing.T) {
	failed := errors.New("failed")
	write := func(dir, name string) error { return os.WriteFile(filepath.Join(dir, name), nil, 0o600) }
	fill := func(err error) func(string) error {
		return func(dir string) error {
			if !Interrupted(dir) {
				t.Error("a node could start while the directory is incomplete")
			}
			return errors.Join(write(dir, datadir.StateFile), err)
		}
	}
	dir := filepath.Join(t.TempDir(), "new")
	if err := inNewDir(dir, fill(failed)); !errors.Is(err, failed) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(dir); err == nil {
		t.Error("the failed restore left its directory")
	}
	if err := errors.Join(os.Mkdir(dir, 0o700), write(dir, restoringFile), write(dir, datadir.StateFile)); err != nil {
		t.Fatal(err)
	}
	if err := inNewDir(dir, fill(nil)); err != nil || Interrupted(dir) {
		t.Errorf("after a killed restore: %v", err)
	}
	if err := inNewDir(dir, fill(nil)); err == nil || !strings.Contains(err.Error(), "it has "+datadir.StateFile) {
		t.Errorf("into a directory with data: %v", err)
	}
}

// TestNewDirAfterJoin checks that a restore takes the directory of a joining node only if that
// node has stopped, and was never admitted.
func TestNewDirAfterJoin(t *testing.T) {
	dir := t.TempDir()
	fill := func(string) error { return nil }
	join := func() []byte {
		incarnation, err := datadir.JoinIncarnation(dir, "a")
		if err != nil {
			t.Fatal(err)
		}
		return incarnation
	}
	lock, err := datadir.Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	first := join()
	if err := inNewDir(dir, fill); err == nil || !bytes.Equal(join(), first) {
		t.Errorf("the restore took the directory of a running node: %v", err)
	}
	halfWritten := os.WriteFile(filepath.Join(dir, datadir.JoinFile+".new"), nil, 0o600)
	if err := errors.Join(halfWritten, lock.Close(), inNewDir(dir, fill)); err != nil {
		t.Fatalf("after the node has stopped: %v", err)
	}
	second := join()
	if bytes.Equal(second, first) {
		t.Error("the restore kept the node's file")
	}
	if err := os.WriteFile(filepath.Join(dir, datadir.IdentityFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := inNewDir(dir, fill); err == nil || !bytes.Equal(join(), second) {
		t.Errorf("the restore took the directory of an admitted node: %v", err)
	}
}

func TestRevokeRules(t *testing.T) {
	for _, c := range []struct {
		revoke, remaining []string
		err               string
	}{
		{nil, []string{"api", "ci", "web"}, ""},
		{[]string{"ci", "api"}, []string{"web"}, ""},
		{[]string{"*"}, nil, ""},
		{[]string{"none"}, nil, "--revoke none: the backup has no access rule for it, only for: api, ci, web"},
	} {
		st := store.New()
		for i, name := range []string{"api", "ci", "web"} {
			cmd := store.Command{Kind: store.System, Ops: []store.Op{{Path: access.Dir + "/" + name, Value: []byte("read /a\n")}}}
			if res, _ := st.Apply(uint64(i+1), 1, cmd.Append(nil)); res.Err != nil {
				t.Fatal(res.Err)
			}
		}
		err := revokeRules(st, "a", c.revoke)
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%v: %v", c.revoke, err)
		}
		if err != nil {
			continue
		}
		if have := identitiesIn(st); !slices.Equal(have, c.remaining) {
			t.Errorf("%v: %v have a rule", c.revoke, have)
		}
	}
}

// TestFirstDifference checks that any part of a version counts, except for its position
// in the transaction.
func TestFirstDifference(t *testing.T) {
	type write struct {
		rev, time             int64
		author, message, path string
		value                 string
	}
	build := func(writes ...write) *store.Store {
		st := store.NewAt(store.NewestLevel)
		for _, w := range writes {
			c := store.Command{Kind: store.Write, Author: w.author, Message: w.message, Ops: []store.Op{{Path: w.path, Value: []byte(w.value)}}}
			if err := st.Replay(w.rev, w.time, &c); err != nil {
				t.Fatal(err)
			}
		}
		return st
	}
	first := write{1, 1, "me", "why", "/a", "old"}
	last := write{3, 3, "me", "why", "/a", "new"}
	for name, c := range map[string]struct {
		writes []write
		want   string
	}{
		"nothing":      {[]write{first, last}, ""},
		"rev":          {[]write{first, {4, 3, "me", "why", "/a", "new"}}, "/a"},
		"time":         {[]write{first, {3, 4, "me", "why", "/a", "new"}}, "/a"},
		"author":       {[]write{first, {3, 3, "you", "why", "/a", "new"}}, "/a"},
		"message":      {[]write{first, {3, 3, "me", "how", "/a", "new"}}, "/a"},
		"value":        {[]write{first, {3, 3, "me", "why", "/a", "odd"}}, "/a"},
		"creation":     {[]write{{2, 2, "me", "why", "/a", "old"}, last}, "/a"},
		"version":      {[]write{first, {2, 2, "me", "why", "/a", "old"}, last}, "/a"},
		"another file": {[]write{first, {2, 2, "me", "why", "/b", ""}, last}, "/b"},
	} {
		a, b := build(first, last), build(c.writes...)
		if ab, ba := firstDifference(a, b), firstDifference(b, a); ab != c.want || ba != c.want {
			t.Errorf("difference in %s: found %q, and %q in reverse, want %q", name, ab, ba, c.want)
		}
	}
}
