package store

import (
	"fmt"
	"strings"
	"testing"
)

// sizedRig returns a rig whose store has a limit of 10 KiB. limits is the content of
// LimitsFile.
func sizedRig(t testing.TB, limits string) *rig {
	r := newRig(t)
	r.configure(Config{Size: 10 << 10})
	r.limit(limits)
	return r
}

// limit writes LimitsFile.
func (r *rig) limit(text string) {
	r.t.Helper()
	if res, _ := r.apply(Command{Kind: System, Ops: []Op{{Path: LimitsFile, Value: []byte(text)}}}); res.Err != nil {
		r.t.Fatal(res.Err)
	}
}

// TestLimits fills a store or a directory, and then tries other writes.
func TestLimits(t *testing.T) {
	k := strings.Repeat("x", 1<<10)
	for _, row := range []struct {
		name, limits string
		before       string // writes, separated by |
		write        string
		want         string // part of the error; "" for none
	}{
		{"a new file", "", "/a=" + k + k + k + k + k + k + k + k, "/b=1",
			"the store is full: it has 9.2 KiB, its limit is 10.0 KiB, and the write adds 1.0 KiB; delete files, or raise the limit in /ctl/cluster/limits"},
		{"a new directory", "", "/a=" + k + k + k + k + k + k + k + k, "/b/c/d=1", "the store is full"},
		{"a rewrite that grows the store", "", "/a=" + k + k + k + k + k + k + k + k, "/a=" + k + k + k + k + k + k + k + k + k + k, "the store is full"},
		{"a rewrite of the same size", "/ 5500", "/a=" + k + k + k + "|/b=1", "/a=" + k + k + k, ""},
		{"a heartbeat that becomes longer", "/ 3KiB", "/a=9|/b=1", "/a=10", ""},
		{"a deletion", "/ 3KiB", "/a=9|/b=1", "-/a", ""},
		{"a move", "/ 3KiB", "/a=9|/b=1", "-/a /c=9", ""},
		{"a transaction that grows the store", "/ 3KiB", "/a=9|/b=1", "-/a /c=9 /d=9", "the write adds 1.0 KiB"},
		{"a transaction that replaces a file with a directory", "/ 3KiB", "/a=9|/b=1", "-/a /a/b=9", ""},
		{"a limit above the default", "/ 20KiB", "/a=" + k + k + k + k + k + k + k + k, "/b=" + k + k + k + k, ""},
		{"a full directory", "/t 2KiB", "/t/a=1|/t/b=1", "/t/c=1", "directory /t is full: it has 2.0 KiB"},
		{"a directory below a full one", "/t 2KiB", "/t/a=1|/t/b=1", "/t/c/d=1", "directory /t is full"},
		{"beside a full directory", "/t 2KiB", "/t/a=1|/t/b=1", "/tt/c=1", ""},
		{"a directory that does not exist yet", "/t/u 2KiB", "/t/a=1|/t/b=1", "/t/u/a=1 /t/u/b=1 /t/u/c=1", "directory /t/u is full: it has 0 bytes"},
		{"out of a full directory", "/t 2KiB", "/t/a=1|/t/b=1", "-/t/a /u=1", ""},
		{"into a full directory", "/t 2KiB", "/t/a=1|/t/b=1|/u=1", "-/u /t/c=1", "directory /t is full"},
		{"directories in each other", "/t 4KiB\n/t/u 1KiB", "/t/u/a=1", "/t/u/b=1", "directory /t/u is full"},
		{"comments", "# teams\n\n/t 2KiB\n", "/t/a=1|/t/b=1", "/t/c=1", "directory /t is full"},
		{"an invalid file of limits", "/t many", "/t/a=1|/t/b=1", "/t/c=1", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := sizedRig(t, row.limits)
			for w := range strings.SplitSeq(row.before, "|") {
				r.must(strings.Fields(w)...)
			}
			before := snapshot(t, r.s)
			res, _ := r.write(strings.Fields(row.write)...)
			checkInvariants(t, r.s)
			if row.want == "" {
				if res.Err != nil {
					t.Fatal(res.Err)
				}
				return
			}
			if res.Err == nil || res.Err.Code != TooLarge || !strings.Contains(res.Err.Error(), row.want) {
				t.Fatalf("%v, want %s", res.Err, row.want)
			}
			after := snapshot(t, r.s)
			delete(before, string(metaRecordKey())) // it contains the log time
			delete(after, string(metaRecordKey()))
			sameRecords(t, "after the rejected write", after, before)
		})
	}
}

// TestLimitsLater changes the limits of a store that has files.
func TestLimitsLater(t *testing.T) {
	r := newRig(t)
	r.limit("/t 1KiB")
	r.must("/t/a=1")
	r.must("/t/b=1") // without Config.Size, there are no limits
	full := func(want string) {
		t.Helper()
		res, _ := r.write("/t/new=1")
		if res.Err == nil || !strings.Contains(res.Err.Error(), want) {
			t.Errorf("%v, want %q", res.Err, want)
		}
	}
	r.configure(Config{Size: 10 << 10})
	full("directory /t is full: it has 2.0 KiB, its limit is 1.0 KiB")
	r.limit("/t 1MiB\n/ 2KiB")
	full("the store is full")
	if res, _ := r.apply(Command{Kind: System, Ops: []Op{{Path: "/ctl/access/ann", Value: []byte("admin")}}}); res.Err != nil {
		t.Errorf("a rule in a full store: %v", res.Err)
	}
	if got, want := fmt.Sprint(r.s.Usage()), "[{/ 4096 2048} {/t 2048 1048576}]"; got != want {
		t.Errorf("usage %s, want %s", got, want)
	}
	if res, _ := r.apply(Command{Kind: System, Ops: []Op{{Path: LimitsFile, Del: true}}}); res.Err != nil {
		t.Fatal(res.Err)
	}
	r.must("/t/new=1")
	if got, want := fmt.Sprint(r.s.Usage()), "[{/ 4096 10240}]"; got != want {
		t.Errorf("usage %s, want %s", got, want)
	}
}

// TestLimitRepeated sends a rejected write again. The result must be the same
// although there is room by then.
func TestLimitRepeated(t *testing.T) {
	r := sizedRig(t, "/ 2KiB")
	client, _ := r.apply(Command{Kind: Register})
	r.must("/a=1")
	c := Command{Kind: Write, Client: client.Client, Seq: 1, Ops: parseOps("/b=1")}
	first, _ := r.apply(c)
	r.must("-/a")
	again, _ := r.apply(c)
	if first.Err == nil || first.Err.Code != TooLarge || again.Err == nil || again.Err.Code != TooLarge || again.Err.Path != "/b" || again.Err.Msg == "" {
		t.Errorf("first %v, then %v", first.Err, again.Err)
	}
}

func TestParseLimits(t *testing.T) {
	for _, row := range []struct{ text, want string }{
		{"", "map[]"},
		{"/a/b 500MiB\n\n / 2GB \n#/c 1\n", "map[:2000000000 /a/b:524288000]"},
		{"/a 12", "map[/a:12]"},
		{"/a 1TiB\n/b 1kB", "map[/a:1099511627776 /b:1000]"},
		{"/a", "line 1: write a directory and its limit, such as /app/web 500MiB"},
		{"/a 1 GiB", "line 1: write a directory and its limit"},
		{"/b 1\n/a much", `line 2: "much" is not a size: write a number and a unit, such as 500MiB or 2GiB`},
		{"/a 0", `"0" is not a size`},
		{"/a -1", `"-1" is not a size`},
		{"/a 9999999999TiB", "is not a size"},
		{"/a/ 1", "line 1: "},
		{"a 1", "line 1: "},
		{"/a 1\n/a 2", "line 2: /a has two limits"},
		{"/ctl/access 1", "it belongs to doozer itself"},
		{strings.Repeat("/a", MaxLimits), "line 1: "},
	} {
		limits, err := parseLimits(row.text)
		got := fmt.Sprint(limits)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, row.want) {
			t.Errorf("%.40q: %s, want %s", row.text, got, row.want)
		}
	}
	var b strings.Builder
	for i := range MaxLimits + 1 {
		fmt.Fprintf(&b, "/%d 1\n", i)
	}
	if _, err := parseLimits(b.String()); err == nil || !strings.Contains(err.Error(), "more than 1000 limits") {
		t.Errorf("too many limits: %v", err)
	}
}
