package ctl

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/store"
)

// TestLevelRises checks that the level can be raised only if all nodes support it.
func TestLevelRises(t *testing.T) {
	for _, row := range []struct {
		name  string
		now   string
		speak []string // levels of nodes 1, 2, ...; "" if the file is missing
		wish  int
		want  string // part of the rejection; "" for none
	}{
		{"all speak it", "", []string{"2", "2", "3"}, 2, ""},
		{"one does not", "", []string{"2", "2", "1"}, 2, "node n3 speaks up to level 1"},
		{"one is of the first version", "", []string{"2", "", "2"}, 2, "node n2 speaks up to level 1"},
		{"it is so", "2", []string{"2", "2", "2"}, 2, ""},
		{"back", "2", []string{"2", "2", "2"}, 1, "can't be lowered"},
		{"the first", "", []string{"1", "", "1"}, 1, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			st := store.New()
			cmd := &store.Command{Kind: store.System}
			set := func(path, value string) {
				if value != "" {
					cmd.Ops = append(cmd.Ops, store.Op{Path: path, Value: []byte(value)})
				}
			}
			set(levelFile, row.now)
			for i, level := range row.speak {
				id := uint64(i + 1)
				set(Path(id, "name"), "n"+string(rune('0'+id)))
				set(Path(id, SpeaksField), level)
			}
			if r, _ := st.Apply(1, 1, cmd.Append(nil)); r.Err != nil {
				t.Fatal(r.Err)
			}
			w := WishBuilder{nodes: Nodes(st), writes: map[string]string{}}
			err := w.RaiseLevel(st, row.wish)
			if row.want == "" != (err == nil) || !strings.Contains(fmt.Sprint(err), row.want) {
				t.Errorf("rejected with %v, want %q", err, row.want)
			}
			if err != nil {
				return
			}
			raise := &store.Command{Kind: store.System, Conds: w.conds, Ops: []store.Op{{Path: levelFile, Value: []byte("2")}}}
			change := &store.Command{Kind: store.System, Ops: []store.Op{{Path: Path(1, SpeaksField), Value: []byte("1")}}}
			st.Apply(2, 2, change.Append(nil))
			if r, _ := st.Apply(3, 3, raise.Append(nil)); r.Err == nil {
				t.Error("the level was raised although a node was downgraded at the same time")
			}
		})
	}
}

// TestRaiseAfterOldRestore begins with the state that a doozerd without level 3 restores
// from an archive of that level: the file says 3, but the store has not switched.
func TestRaiseAfterOldRestore(t *testing.T) {
	l := store.NewLoader()
	for _, record := range [][2]string{ // such a program wrote them
		{"m", "\x03\x01\x00\x01\x01\x01\x00\x00\x00\x00\xa83\x16\xecz\u015cG\xa83\x16\xecz\u015cG\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\xa0\x8d\x06\x80\x80\x80\x80\x01\x80\u0956\xbb\x11\x90N\x80 \x00z\xa5\xc3T\x83a\x14\x99"},
		{"v/ctl/cluster/level\x00\x00\x00\x00\x00\x00\x00\x00\x01", "\x02\x00\x01\x00\x00\x013"},
	} {
		if err := l.Add([]byte(record[0]), []byte(record[1])); err != nil {
			t.Fatal(err)
		}
	}
	st, err := l.Finish(0)
	if err != nil {
		t.Fatal(err)
	}
	if Level(st) != 3 || st.Level() != 2 {
		t.Fatalf("Level = %d, the store has %d, want 3 and 2", Level(st), st.Level())
	}
	if r, _ := st.Apply(1, 2, RaiseToServed(st).Append(nil)); r.Err != nil || st.Level() != 4 {
		t.Fatalf("the raise: %v, level %d, want success and 4", r.Err, st.Level())
	}
	if ops := RaiseToServed(st).Ops; len(ops) > 0 {
		t.Errorf("a second raise writes %v", ops)
	}
}

// TestRaiseLeavesRoom raises stores whose 100 files have several directories each.
func TestRaiseLeavesRoom(t *testing.T) {
	const files = 100 << 10
	for _, row := range []struct {
		name    string
		size    int64 // the default limit
		limits  string
		changed string // pattern of the limits after the raise
		full    bool   // before and after it
	}{
		{"ample", 10 * files, "/d 1MiB", `/d 1MiB`, false},
		{"default limit", files + 8<<10, "", `/ \d+\w*\n`, false},
		{"own limit", 10 * files, "/ 108KiB", `# / 108KiB\n/ \d+\w*\n`, false},
		{"directory", 10 * files, "# ann\n/d 104KiB\n/e 1KiB\n", `# ann\n# /d 104KiB\n/e 1KiB\n/d \d+\w*\n`, false},
		{"full directory", 10 * files, "/d 100KiB", `# /d 100KiB\n/d \d+\w*\n`, true},
	} {
		for _, level := range []int{2, 3} {
			t.Run(fmt.Sprint(row.name, " at level ", level), func(t *testing.T) {
				st := store.NewAt(level)
				apply := func(c *store.Command) *store.Error {
					r, _ := st.Apply(st.Index()+1, 1, c.Append(nil))
					return r.Err
				}
				set := func(kind store.Kind, path, value string) *store.Error {
					return apply(&store.Command{Kind: kind, Ops: []store.Op{{Path: path, Value: []byte(value)}}})
				}
				apply(&store.Command{Kind: store.Configure, Config: &store.Config{Size: row.size}})
				set(store.System, store.LimitsFile, row.limits)
				for i := range 100 {
					if err := set(store.Write, fmt.Sprintf("/d/%d/a/b/c", i), ""); err != nil {
						t.Fatal(err)
					}
				}
				if err := apply(RaiseToServed(st)); err != nil || st.Level() != 4 {
					t.Fatalf("the raise: %v, level %d", err, st.Level())
				}
				if err := set(store.Write, "/d/new", ""); (err != nil) != row.full {
					t.Errorf("a write after the raise: %v", err)
				}
				e, _ := st.Get(store.LimitsFile, 0)
				if !regexp.MustCompile("^" + row.changed + "$").Match(e.Value()) {
					t.Errorf("the limits are %q, want %q", e.Value(), row.changed)
				}
			})
		}
	}
}
