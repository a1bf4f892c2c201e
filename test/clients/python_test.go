package clients_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// interpreter runs the Python client. Debian's packages are visible only to the
// system's Python, which may not be the first in PATH.
var interpreter = cmp.Or(os.Getenv("PYTHON"), "/usr/bin/python3")

// needPython prepares a test that runs the Python client.
func needPython(t *testing.T) {
	t.Helper()
	need.NoRace(t, "its programs run in other processes")
	need.Program(t, interpreter)
	programs.DependOn(t, "python", "../../clients/python", "../../examples/python")
}

// TestPython runs the tests in clients/python, which include those of examples/python.
func TestPython(t *testing.T) {
	needPython(t)
	t.Parallel()
	dir := programs.Dir(t)
	cmd := exec.Command(interpreter, "-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", "--basetemp", t.TempDir())
	cmd.Dir = "../../clients/python"
	cmd.Env = append(cmd.Environ(), "PATH="+dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Errorf("pytest: %v", err)
	}
}

// ringCase is a ring file, which may be invalid, and keys to look up in it.
type ringCase struct {
	File []byte
	Keys [][]byte
}

// TestPythonRings checks that doozer.ring accepts the same files as client/ring, and
// that it finds the same owners.
func TestPythonRings(t *testing.T) {
	needPython(t)
	t.Parallel()
	seed := need.Seed()
	cases := ringCases(rand.New(rand.NewPCG(seed, 0)))
	var input bytes.Buffer
	for _, c := range cases {
		json.NewEncoder(&input).Encode(c)
	}
	cmd := exec.Command(interpreter, "python/rings.py")
	cmd.Stdin = &input
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	results := json.NewDecoder(bytes.NewReader(out))
	valid := 0
	for _, c := range cases {
		var got []string
		if err := results.Decode(&got); err != nil {
			t.Fatal(err)
		}
		want, err := c.owners()
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: %s\nPython: %q\nGo:     %q, %v", seed, c.File, got, want, err)
		}
		if err == nil {
			valid++
		}
	}
	t.Logf("%d valid and %d invalid files", valid, len(cases)-valid)
	if valid < randomRings || valid == len(cases) {
		t.Errorf("seed %d: %d of %d files are valid", seed, valid, len(cases))
	}
}

// owners describes the owners of each key, in the format of rings.py.
func (c ringCase) owners() (lines []string, err error) {
	f, err := ring.Decode(c.File)
	if err != nil {
		return nil, err
	}
	r, err := ring.New(f, 0)
	if err != nil {
		return nil, err
	}
	names := func(nodes ...*ring.Node) string {
		var list []string
		for _, n := range nodes {
			list = append(list, cmp.Or(n, &ring.Node{Name: "-"}).Name)
		}
		return strings.Join(list, ",")
	}
	for _, k := range c.Keys {
		key := string(k)
		lines = append(lines, strings.Join([]string{
			names(r.Both(key)), names(r.Owners(nil, key, f.Copies)...), names(r.Owners(nil, key, 99)...), names(r.Others(nil, key, 99)...),
		}, " "))
	}
	return lines, nil
}

const randomRings = 120

// ringCases returns random rings, and damaged copies of each.
func ringCases(r *rand.Rand) (cases []ringCase) {
	damage := []string{"", "0", "1", "9", "-", ".", ",", "e1", `"`, " ", "/", "null", `\n`, `\ud800`, "\xff", `"v":1,`, `"addr":"a",`, `"parts":4,`}
	for range randomRings {
		c := ringCase{File: randomRing(r)}
		for range 25 {
			key := make([]byte, r.IntN(100)) // xxHash treats lengths differently up to 64
			for i := range key {
				key[i] = byte(r.Uint32())
			}
			c.Keys = append(c.Keys, key)
		}
		cases = append(cases, c)
		for range 10 {
			at := r.IntN(len(c.File))
			file := slices.Concat(c.File[:at], []byte(damage[r.IntN(len(damage))]), c.File[at+r.IntN(2):])
			cases = append(cases, ringCase{file, c.Keys[:2]})
		}
	}
	return cases
}

func randomRing(r *rand.Rand) []byte {
	pick := func(options ...string) string { return options[r.IntN(len(options))] }
	f := &ring.File{Algo: ring.Algo(pick("hrw", "md5", "slots")), Copies: 1 + r.IntN(3), Spread: pick("", "zone"), Nodes: map[string]ring.Spec{}}
	var names []string
	weighted := r.IntN(2)
	for i := range 1 + r.IntN(12) {
		name := fmt.Sprint(pick("node", "ü", "\uff5e", "🎉"), i)
		names = append(names, name)
		f.Nodes[name] = ring.Spec{
			Ref: pick("", "/a/b"), Weight: ring.Weight(weighted * r.IntN(3000)), Zone: pick("", "a", "b", "c"),
			State: ring.State(pick("up", "up", "up", "up", "up", "joining", "draining", "down")),
		}
	}
	switch f.Algo {
	case ring.MD5:
		f.Points = 1 + r.IntN(20)
	case ring.HRW:
		f.Parts = 1 + r.IntN(500)
	case ring.Slots:
		f.Parts = 1 + r.IntN(30)
		f.Slots, f.Next = make([]string, f.Parts), make([]string, f.Parts)
		for i := range f.Slots {
			f.Slots[i] = pick(names...)
			if next := pick(names...); next != f.Slots[i] && r.IntN(8) == 0 {
				f.Next[i] = next
			}
		}
	}
	data, err := f.Encode()
	if err != nil {
		panic(err)
	}
	return data
}
