package lockqueue

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

func TestNames(t *testing.T) {
	for _, name := range []string{"a", "a/b", "e", "val/x", "conf", "Ä ö", strings.Repeat("x", 200)} {
		if !ValidName(name) {
			t.Errorf("%q is rejected", name)
		}
	}
	for _, name := range []string{"", "/", "/a", "a/", "a//b", ".", "a/..", "a/e", "a/e/b", "a/conf", "a/val/b", "a*", "a?", "{a}", `a\b`} {
		if err := checkName(name); !errors.Is(err, ErrBadName) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// The session and the kind of an entry are in its name, whatever the file contains.
func TestEntryNames(t *testing.T) {
	id := nonce()
	for _, shared := range []bool{false, true} {
		e := newEntry(&Spec{Name: "a", Shared: shared, Why: "because"}, id)
		got := parseEntry(client.File{Path: e.Path, Rev: 7, Value: recipe.JSON(e.entryBody)})
		if got.Session != id || got.Shared != shared || got.Rev != 7 || got.Nonce != e.Nonce || got.Why != "because" {
			t.Errorf("%+v", got)
		}
	}
	for path, session := range map[string]string{"/lock/a/e/x": "", "/lock/a/e/-x": "", "/lock/a/e/x-y": "", "/lock/a/e/" + id + "-y": id} {
		if e := parseEntry(client.File{Path: path, Value: []byte("?")}); e.Session != session || e.Why != "unreadable" {
			t.Errorf("%s: %+v", path, e)
		}
	}
}

// An entry holds the lock if fewer than the limit of conflicting entries are ahead
// of it.
func TestHolders(t *testing.T) {
	tests := []struct {
		line  string // r: shared, w: exclusive
		limit int
		want  int
	}{
		{"", 1, 0}, {"w", 1, 1}, {"ww", 1, 1}, {"www", 2, 2}, {"www", 5, 3},
		{"rr", 1, 2}, {"rrw", 1, 2}, {"rwr", 1, 1}, {"wrr", 1, 1},
	}
	for _, tt := range tests {
		var list []Entry
		for i, kind := range tt.line {
			list = append(list, Entry{Rev: int64(i + 1), Shared: kind == 'r'})
		}
		if got := holders(list, tt.limit); got != tt.want {
			t.Errorf("%s, limit %d: %d hold, want %d", tt.line, tt.limit, got, tt.want)
		}
	}
}

// A name may start with a reserved word.
func TestPartOf(t *testing.T) {
	for path, want := range map[string]string{
		"a/e/x": "a entry", "a/conf": "a conf", "a/val": "a value", "a/val/1": "a value", "a/b/e/x": "a/b entry",
		"e/conf": "e conf", "e/e/x": "e entry", "e/val": "e value", "conf/conf": "conf conf", "val/val": "val value", "val/e/x": "val entry",
		"e/x/conf": "e/x conf", "e/x/e/y": "e/x entry", "a/e/x/conf": "a other",
		"a/conf/x": "a other", "a/e": "a other", "x": " other", "e": " other", "e/x": " other",
	} {
		name, what := roleOf(livestate.LockDir + path)
		if got := name + " " + [...]string{"other", "entry", "conf", "value"}[what]; got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
}

func TestAll(t *testing.T) {
	zeros := strings.Repeat("0", 30)
	st := fakestore.New()
	st.Set("/lock/b/e/"+zeros+"a2-1", `{"v":1,"nonce":"n","why":"y"}`)
	st.Set("/lock/b/conf", `{"v":1,"mode":"semaphore","limit":2}`)
	st.Set("/lock/a/x/e/"+zeros+"a1-1-r", `{"v":1}`)
	st.Set("/lock/b/e/"+zeros+"a1-1", `{"v":1}`)
	st.Set("/lock/b/e/"+zeros+"a0-1", `{"v":1}`)
	st.Set("/lock/b/val", `{"v":1}`)
	all, err := ReadAll(t.Context(), st.Client(), "")
	if err != nil {
		t.Fatal(err)
	}
	text := ""
	for _, q := range all {
		text += fmt.Sprintf("%s %s %d %d:", q.Name, q.Conf.Mode, q.Conf.Limit, q.Holders)
		for _, e := range q.Entries {
			text += fmt.Sprintf(" %s@%d", strings.TrimPrefix(e.Session, zeros), e.Rev)
		}
		text += "\n"
	}
	if want := "a/x  0 1: a1@3\nb semaphore 2 2: a2@1 a1@4 a0@5\n"; text != want {
		t.Errorf("got\n%swant\n%s", text, want)
	}
	if some, err := ReadAll(t.Context(), st.Client(), "a"); err != nil || len(some) != 1 || some[0].Name != "a/x" {
		t.Error(some, err)
	}
}
