package webui_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// mergeResult is the result of a merge.
type mergeResult struct {
	Text  string
	Clean bool
}

// mergeLikeGit merges random pairs of edits. If all lines differ, the page must agree with git.
// Equal lines make a diff ambiguous, and then the page may report more conflicts.
func (w *world) mergeLikeGit() {
	need.Program(w.t, "git")
	w.open(w.url + "livez")
	w.until("location.pathname === '/livez'")
	const seed, pairs = 1, 200
	random := rand.New(rand.NewPCG(seed, 0))
	dir := w.t.TempDir()
	for _, ambiguous := range []bool{false, true} {
		cases := make([][3]string, pairs)
		for i := range cases {
			cases[i] = randomVersions(random, ambiguous)
		}
		text, err := json.Marshal(cases)
		w.check(err)
		var got []mergeResult
		w.call("merge", string(text)+".map(versions => m.merge(...versions))", &got)
		var clean, stricter int
		for i, versions := range cases {
			switch want := w.gitMerge(dir, versions); {
			case got[i].Clean && got[i] == want:
				clean++
			case ambiguous && !got[i].Clean && want.Clean:
				stricter++
			case got[i].Clean || want.Clean:
				w.t.Errorf("seed %d: %q: got %+v, want %+v", seed, versions, got[i], want)
			}
		}
		w.t.Logf("ambiguous: %t; of %d pairs, %d are clean, and %d only in git", ambiguous, pairs, clean, stricter)
		if clean < pairs/4 {
			w.t.Errorf("only %d of %d pairs are clean", clean, pairs)
		}
	}
}

// randomVersions returns a list and two edits of it. With ambiguous, its entries share a line.
func randomVersions(random *rand.Rand, ambiguous bool) (versions [3]string) {
	n := 0
	line := func() string {
		n++
		if ambiguous && random.IntN(2) == 0 {
			return "- enabled\n"
		}
		return fmt.Sprintf("- web%d\n", n)
	}
	base := make([]string, 14)
	for i := range base {
		base[i] = line()
	}
	for i := range versions {
		lines := slices.Clone(base)
		for range min(i, 1) * (1 + random.IntN(2)) {
			from := random.IntN(len(lines) + 1)
			to := min(from+random.IntN(3), len(lines))
			lines = slices.Replace(lines, from, to, []string{line(), line()}[:random.IntN(3)]...)
		}
		versions[i] = strings.Join(lines, "")
	}
	return versions
}

// gitMerge merges a base and two edits of it, with files in dir.
func (w *world) gitMerge(dir string, versions [3]string) mergeResult {
	for i, name := range []string{"base", "mine", "theirs"} {
		w.check(os.WriteFile(filepath.Join(dir, name), []byte(versions[i]), 0o600))
	}
	git := exec.Command("git", "merge-file", "-p", "mine", "base", "theirs")
	git.Dir = dir
	text, err := git.Output()
	if _, conflicts := errors.AsType[*exec.ExitError](err); !conflicts {
		w.check(err)
	}
	return mergeResult{string(text), err == nil}
}

func (w *world) merges() {
	const conflict = ""
	for _, c := range []struct{ base, mine, theirs, want string }{
		{"a\nb\nc\n", "A\nb\nc\n", "a\nb\nC\n", "A\nb\nC\n"},
		{"a\nb\n", "A\nb\n", "a\nB\n", conflict},
		{"a\nb\nc", "A\nb\nc", "a\nb\nC", "A\nb\nC"},
		{"a\nb\nc\n", "b\nc\n", "a\nb\nc\nd\n", "b\nc\nd\n"},
		{"a\nb\n", "a\nx\nb\n", "a\nB\n", conflict},
		{"[test]\na=1\n[production]\n", "[production]\n", "[test]\na=1\ndebug=1\n[production]\n", conflict},
		// git would disable c.
		{"- on\n  port\n  b\n- on\n  port\n  c\n", "- on\n  port\n  c\n", "- off\n  port\n  b\n- on\n  port\n  c\n", conflict},
		{`[{"on":1,"n":"b"},{"on":1,"n":"c"}]`, `[{"on":1,"n":"c"}]`, `[{"on":0,"n":"b"},{"on":1,"n":"c"}]`, conflict},
		{"a\nb\n", "A\nb\n", "A\nB\n", conflict}, // their two lines are one edit
		{"a\nb\nc\n", "A\nb\nc\n", "A\nb\nC\n", "A\nb\nC\n"},
		{"a\r\nb\r\nc\r\n", "A\r\nb\r\nc\r\n", "a\r\nb\r\nC\r\n", "A\r\nb\r\nC\r\n"},
		{"a\n", "b\n", "c\n", conflict},
		{"a\nb\n", "a\n", "a\nB\n", conflict},
		{"a\n", "a\nb\n", "a\nc\n", conflict},
		{`{"a": 1, "b": "x,y"}`, `{"a": 2, "b": "x,y"}`, `{"a": 1, "b": "x,z"}`, `{"a": 2, "b": "x,z"}`},
		{"a: 1\n", "t: 30\na: 1\n", "a: 1\nt: 5\n", conflict},
		{"A=1\n", "export T=30\nA=1\n", "A=1\nT=5\n", conflict},
		{"a: 1\n", "db:\n  x: 1\na: 1\n", "a: 1\ndb:\n  y: 1\n", conflict},
		{"a:\nb:\n", "a:\n  t: 1\nb:\n", "a:\nb:\n  t: 2\n", "a:\n  t: 1\nb:\n  t: 2\n"},
		{"[a]\n[b]\n", "[a]\nt=1\n[b]\n", "[a]\n[b]\nt=2\n", "[a]\nt=1\n[b]\nt=2\n"},
		{"- x\n", "- n: 1\n- x\n", "- x\n- n: 2\n", "- n: 1\n- x\n- n: 2\n"},
		{`{"a":1}`, `{"a":2}`, `{"a":3}`, conflict},
		{`{"a":1,"b":2}`, `{"n":1,"a":1,"b":2}`, `{"a":1,"b":2,"n":2}`, conflict},
		{"[\n1,\n2\n]\n", "[\n1\n]\n", "[\n1,\n2,\n3\n]\n", conflict},
	} {
		for _, sides := range [][2]string{{c.mine, c.theirs}, {c.theirs, c.mine}} {
			var got mergeResult
			w.call("merge", fmt.Sprintf("m.merge(%s, %s, %s)", quote(c.base), quote(sides[0]), quote(sides[1])), &got)
			marked := strings.Contains(got.Text, "<<<<<<< mine\n")
			if got.Clean != (c.want != conflict) || got.Clean == marked || got.Clean && got.Text != c.want {
				w.t.Errorf("%q with %q: got %+v, want %q", c.base, sides, got, c.want)
			}
		}
	}
}
