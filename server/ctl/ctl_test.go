package ctl

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/store"
)

// TestLevelRises checks that the level can be raised only if all nodes support it.
func TestLevelRises(t *testing.T) {
	for _, row := range []struct {
		name     string
		now      string
		speak    []string // levels of nodes 1, 2, ...; "" if the file is missing
		wish     int
		want     string // part of the rejection; "" for none
		reminder string
	}{
		{"all speak it", "", []string{"2", "2", "3"}, 2, "", "doozer cluster level 2"},
		{"one does not", "", []string{"2", "2", "1"}, 2, "node n3 speaks up to level 1", ""},
		{"one is of the first version", "", []string{"2", "", "2"}, 2, "node n2 speaks up to level 1", ""},
		{"it is so", "2", []string{"2", "2", "2"}, 2, "", ""},
		{"back", "2", []string{"2", "2", "2"}, 1, "can't be lowered", ""},
		{"the first", "", []string{"1", "", "1"}, 1, "", ""},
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
			w := Wishes{files: Nodes(st), writes: map[string]string{}}
			err := w.Raise(st, row.wish)
			if row.want == "" != (err == nil) || !strings.Contains(fmt.Sprint(err), row.want) {
				t.Errorf("rejected with %v, want %q", err, row.want)
			}
			if got := LevelReminder(st); row.reminder == "" != (got == "") || !strings.Contains(got, row.reminder) {
				t.Errorf("reminder %q, want %q", got, row.reminder)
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
	register := &store.Command{Kind: store.System, Ops: []store.Op{
		{Path: Path(1, "name"), Value: []byte("a")},
		{Path: Path(1, SpeaksField), Value: []byte("3")},
	}}
	if r, _ := st.Apply(1, 2, register.Append(nil)); r.Err != nil || Level(st) != 3 || st.Level() != 2 {
		t.Fatalf("Apply: %v, Level = %d, the store has %d, want success, 3 and 2", r.Err, Level(st), st.Level())
	}
	raise := func() *store.Command {
		w := NewWishes(Nodes(st), nil, nil)
		if err := w.Raise(st, 3); err != nil {
			t.Fatal(err)
		}
		return w.Command(st)
	}
	if got := LevelReminder(st); !strings.Contains(got, "doozer cluster level 3") {
		t.Errorf("reminder %q, want one for level 3", got)
	}
	if r, _ := st.Apply(2, 3, raise().Append(nil)); r.Err != nil || st.Level() != 3 {
		t.Fatalf("the raise: %v, level %d, want success and 3", r.Err, st.Level())
	}
	if ops, reminder := raise().Ops, LevelReminder(st); len(ops) > 0 || reminder != "" {
		t.Errorf("a second raise writes %v, and the reminder is %q, want neither", ops, reminder)
	}
}

// A new cluster raises its level by itself, so only an upgrade calls for a reminder.
func TestNewClusterNeedsNoReminder(t *testing.T) {
	st := store.New()
	speaks := store.Op{Path: Path(1, SpeaksField), Value: []byte("2")}
	for i, cmd := range []*store.Command{
		{Kind: store.Configure, Config: &store.Config{Epoch: 1}},
		{Kind: store.System, Ops: []store.Op{{Path: Path(1, "name"), Value: []byte("a")}, speaks}},
		{Kind: store.System, Ops: []store.Op{speaks}}, // as after an upgrade
	} {
		if r, _ := st.Apply(uint64(i+1), 1, cmd.Append(nil)); r.Err != nil {
			t.Fatal(r.Err)
		}
		if got, upgraded := LevelReminder(st), i == 2; (got != "") != upgraded {
			t.Errorf("after command %d: reminder %q", i, got)
		}
	}
}
