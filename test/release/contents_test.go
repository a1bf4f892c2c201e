package release

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
)

const contentsFile = "contents.txt"

// contents holds the files and the history of a store at one rev.
type contents struct {
	oldest, rev int64
	files       []string         // one line each
	changes     map[int64]string // the history by rev, with one line for each change
}

const readLimit = 2 * time.Minute

// read returns the contents at a rev; 0 is the current one.
func read(t *testing.T, cl *client.Client, at int64) contents {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), readLimit)
	defer cancel()
	oldest, rev, err := cl.Window(ctx)
	if err != nil {
		t.Fatalf("window: %v", err)
	}
	if at == 0 {
		at = rev
	}
	c := contents{oldest: oldest, rev: at, changes: map[int64]string{}}
	for f, err := range cl.Walk(ctx, "/**", client.AtRev(at)) {
		if err != nil {
			t.Fatalf("files at rev %d: %v", at, err)
		}
		c.files = append(c.files, describe(f))
	}
	for e, err := range cl.Log(ctx, "/**", client.To(at)) {
		if err != nil {
			t.Fatalf("history up to rev %d: %v", at, err)
		}
		kind := "set "
		if e.Del {
			kind = "del "
		}
		c.changes[e.Rev] += kind + describe(e.File) + "\n"
	}
	return c
}

// describe returns a line with all attributes of a version of a file.
func describe(f client.File) string {
	sum := sha256.Sum256(f.Value)
	return fmt.Sprintf("%q %d %d %d %q %q %x", f.Path, f.Rev, f.Len, f.Time.UnixNano(), f.Author, f.Message, sum[:8])
}

// withoutSessions returns c without the files of sessions. Their old versions are
// not kept, so the history changes when a session is renewed or deleted.
func (c contents) withoutSessions() contents {
	c.files = slices.DeleteFunc(slices.Clone(c.files), isSession)
	c.changes = maps.Clone(c.changes)
	maps.DeleteFunc(c.changes, func(_ int64, lines string) bool { return strings.Contains(lines, ` "/session/`) })
	return c
}

func isSession(line string) bool { return strings.HasPrefix(line, `"/session/`) }

// save writes c in the format that the function saved reads: oldest and last rev,
// files, an empty line, changes.
func (c contents) save(dir string) error {
	var out strings.Builder
	fmt.Fprintln(&out, c.oldest, c.rev)
	for _, f := range c.files {
		fmt.Fprintln(&out, f)
	}
	fmt.Fprintln(&out)
	revs := make([]int64, 0, len(c.changes))
	for rev := range c.changes {
		revs = append(revs, rev)
	}
	slices.Sort(revs)
	for _, rev := range revs {
		out.WriteString(c.changes[rev])
	}
	return pack(filepath.Join(dir, contentsFile+".gz"), []byte(out.String()))
}

func saved(t *testing.T, release string) contents {
	t.Helper()
	text, err := unpackText(filepath.Join(release, contentsFile+".gz"))
	if err != nil {
		t.Fatal(err)
	}
	head, rest, _ := strings.Cut(text, "\n")
	files, changes, _ := strings.Cut(rest, "\n\n")
	c := contents{files: strings.Split(files, "\n"), changes: map[int64]string{}}
	if _, err := fmt.Sscan(head, &c.oldest, &c.rev); err != nil {
		t.Fatalf("%s: %v", contentsFile, err)
	}
	for line := range strings.Lines(changes) {
		_, after, err := cutQuoted(strings.TrimSpace(line[len("set "):]))
		number, _, _ := strings.Cut(strings.TrimSpace(after), " ")
		rev, err2 := strconv.ParseInt(number, 10, 64)
		if err != nil || err2 != nil {
			t.Fatalf("%s: %q: %v %v", contentsFile, line, err, err2)
		}
		c.changes[rev] += line
	}
	return c
}

func cutQuoted(s string) (quoted, after string, err error) {
	quoted, err = strconv.QuotedPrefix(s)
	return quoted, s[len(quoted):], err
}

// compare checks that a store still has its former contents. Its history may begin
// later, by as many revs as were written since.
func compare(t *testing.T, what string, was contents, cl *client.Client) {
	t.Helper()
	is := read(t, cl, was.rev)
	if !slices.ContainsFunc(was.files, isSession) {
		is = is.withoutSessions()
	}
	if !slices.Equal(was.files, is.files) {
		t.Errorf("%s: files at rev %d differ: %s", what, was.rev, difference(was.files, is.files))
	}
	ctx, cancel := context.WithTimeout(t.Context(), readLimit)
	defer cancel()
	oldest, rev, err := cl.Window(ctx)
	if err != nil {
		t.Fatalf("window: %v", err)
	}
	// From level 3 on, the revs that were dropped need not be the oldest.
	if oldest-was.oldest > rev-was.rev && countRevs(ctx, t, cl) < int(settings("").History) {
		t.Errorf("%s: the history was from rev %d to %d and is now from rev %d to %d, which is shorter", what, was.oldest, was.rev, oldest, rev)
	}
	seen := 0
	for rev, want := range was.changes {
		if rev <= oldest {
			continue // the oldest rev is readable as a state, not as a change
		}
		seen++
		if got := is.changes[rev]; got != want {
			t.Errorf("%s: the change of rev %d was\n%sand is now\n%s", what, rev, want, got)
		}
	}
	t.Logf("%s: %d files and %d revs of history are unchanged", what, len(is.files), seen)
}

// countRevs returns the number of revs of which the history has a change. At level 4, a
// transaction that has lost a part appears only in the logs of its other files.
func countRevs(ctx context.Context, t *testing.T, cl *client.Client) int {
	t.Helper()
	revs := map[int64]bool{}
	add := func(glob string) {
		for e, err := range cl.Log(ctx, glob, client.NoValues(), client.Thinned(func(int64) {})) {
			if err != nil {
				t.Fatalf("history of %s: %v", glob, err)
			}
			revs[e.Rev] = true
		}
	}
	add("/**")
	whole := len(revs)
	for f, err := range cl.Walk(ctx, "/**", client.NoValues()) {
		if err != nil {
			t.Fatalf("files: %v", err)
		}
		add(f.Path)
	}
	t.Logf("the history has %d whole revs, and parts of %d", whole, len(revs)-whole)
	return len(revs)
}

// difference returns the first line that differs.
func difference(was, is []string) string {
	for i := range max(len(was), len(is)) {
		switch {
		case i >= len(was):
			return "additional: " + is[i]
		case i >= len(is):
			return "missing: " + was[i]
		case was[i] != is[i]:
			return fmt.Sprintf("was  %s\nis   %s", was[i], is[i])
		}
	}
	return "none"
}
