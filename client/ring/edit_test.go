package ring

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// edits runs a script. Each line is a change, optionally followed by => and a part
// of the expected result.
func edits(t *testing.T, f *File, script string) {
	t.Helper()
	for line := range strings.Lines(script) {
		line, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		before := f.Clone()
		err := applyEdit(f, words)
		if err != nil {
			*f = *before
		}
		got := "ok"
		if err != nil {
			got = err.Error()
		} else if f.Algo == Slots {
			got = brief(f)
		}
		if want != "" && !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
		if _, err := f.Encode(); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func applyEdit(f *File, words []string) error {
	name := ""
	if len(words) > 1 {
		name = words[1]
	}
	staged := slices.Contains(words, "staged")
	switch words[0] {
	case "add":
		return f.Add(name, Spec{Addr: name})
	case "join":
		return f.Add(name, Spec{Addr: name, State: Joining})
	case "rm":
		return f.Remove(name)
	case "addr":
		return f.SetValue(name, words[2], "")
	case "weight":
		w, err := ParseWeight(words[2])
		if err != nil {
			return err
		}
		return f.SetWeight(name, w, staged)
	case "drain":
		return f.Drain(name)
	case "up":
		return f.Up(name)
	case "down":
		return f.Down(name)
	case "take":
		ranges := ""
		if len(words) > 2 {
			ranges = words[2]
		}
		return f.Take(name, ranges)
	case "balance":
		return f.Balance(staged)
	}
	panic(words[0])
}

// brief formats a ring of slots: the first letter of each slot's owner and, if any
// slots are moving, the first letters of the nodes that they are moving to.
func brief(f *File) string {
	var owners, next strings.Builder
	for i, owner := range f.Slots {
		owners.WriteString((owner + "-")[:1])
		next.WriteString((f.next(i) + "-")[:1])
	}
	if strings.Trim(next.String(), "-") == "" {
		return owners.String()
	}
	return owners.String() + "/" + next.String()
}

func TestEditSlots(t *testing.T) {
	edits(t, &File{Algo: Slots, Parts: 12}, `
		join a => cannot join: the ring has no other member
		add a => aaaaaaaaaaaa
		add b => aaaaaabbbbbb
		add c => aaaaccbbbbcc
		add c => has that member already
		take c => no slots are moving to this member
		join d => aaaaccbbbbcc/---d-----d-d
		take d 3 => aaadccbbbbcc/---------d-d
		take d 0-2 => no slots are moving
		take d 12 => "12" is not a slot
		take d => aaadccbbbdcd
		drain d => aaadccbbbdcd/---a-----b-c
		up d => aaadccbbbdcd
		drain d => aaadccbbbdcd/---a-----b-c
		take b 9 => aaadccbbbbcd/---a-------c
		down d => aaadccbbbbcd/---a-------c
		rm d => aaaaccbbbbcc
		weight a 2 staged => aaaaccbbbbcc/---------a-a
		take a 9 => aaaaccbbbacc/-----------a
		up c => aaaaccbbbacc
		balance => aaaaccbbbaca
		rm nobody => no such member
		drain a
		drain b
		drain c => no other active member
		down c => no other active member
		rm c => no other active member
	`)
}

// stored returns f as Edit would read it.
func stored(t *testing.T, f *File) *File {
	t.Helper()
	text, err := f.Encode()
	if err == nil {
		f, err = Decode(text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestEditStoredSlots(t *testing.T) {
	f := stored(t, &File{Algo: Slots, Parts: 12})
	edits(t, f, `
		add a => aaaaaaaaaaaa
		add b => aaaaaabbbbbb
	`)
	edits(t, stored(t, f), `
		add c => aaaaaabbbbbb/----cc----cc
		up c => the slots 4-5,10-11 are still moving to c: copy their data, and confirm that with 'take c'
		take c 4 => aaaacabbbbbb/-----c----cc
		rm c => c still owns the slots 4: first move them with 'drain c'
		down c
		up c => aaaacabbbbbb/-----c----cc
		take c => aaaaccbbbbcc
		weight a 2 => aaaaccbbbbcc/---------a-a
		rm b => b still owns
		down b
		rm b => aaaaccaaaacc
		add d
		drain d
		rm d
		drain c
		take a
		rm c => aaaaaaaaaaaa
		rm a => ------------
	`)
}

func TestEditOthers(t *testing.T) {
	for _, algo := range []Algo{HRW, MD5} {
		edits(t, &File{Algo: algo}, `
			add a => ok
			add b/c => a name is
			drain a => no other active member
			down a => no other active member
			join b => ok
			drain b => only a member that is up can drain
			drain a => no other active member
			up b => ok
			drain a => ok
			drain a => ok
			rm b => no other active member
			up a => ok
			weight a 2 => ok
			weight a 2 staged => this operation requires algo slots
			weight z 2 => no such member
			addr b elsewhere => ok
			take b => this operation requires algo slots
			balance => this operation requires algo slots
			down b => ok
			rm a => no other active member
			rm b => ok
			rm a => ok
		`)
	}
}

func TestEditErrors(t *testing.T) {
	f := &File{}
	if err := f.Add("a", Spec{State: Draining}); err == nil {
		t.Error("a node was added as draining")
	}
	if err := f.Add("a", Spec{Addr: "x", Ref: "/y"}); err == nil {
		t.Error("a node was added with addr and ref")
	}
	if err := f.Add("a", Spec{}); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ got, want error }{
		{f.Add("a", Spec{}), ErrNodeExists}, {f.Remove("b"), ErrNoNode}, {f.SetValue("b", "", ""), ErrNoNode}, {f.Up("b"), ErrNoNode},
		{f.Drain("a"), ErrLastNode},
	} {
		if !errors.Is(tt.got, tt.want) {
			t.Errorf("%v, want %v", tt.got, tt.want)
		}
	}
}

// Any sequence of changes to a ring of slots results in a valid file whose slots
// are distributed evenly to within one slot. Each change moves as few slots as
// possible. In a stored ring, a slot gets an owner that did not serve it only by Take.
func TestEditProperties(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	for seed := range need.Size[uint64](8, 40) {
		rnd := rand.New(rand.NewPCG(3, seed))
		f := &File{Algo: Slots, Parts: 1 + rnd.IntN(200)}
		if err := f.Add("n0", Spec{}); err != nil {
			t.Fatal(err)
		}
		for step := range 60 {
			name := "n" + strconv.Itoa(rnd.IntN(10))
			words := [][]string{
				{"add", name}, {"add", name}, {"join", name}, {"rm", name}, {"weight", name, strconv.Itoa(1 + rnd.IntN(4))},
				{"weight", name, "2", "staged"}, {"drain", name}, {"up", name}, {"down", name}, {"take", name}, {"take", name, "0"}, {"balance"},
			}[rnd.IntN(12)]
			g := f.Clone()
			if seed%2 == 1 {
				g = stored(t, f)
			}
			if err := applyEdit(g, words); err != nil {
				continue
			}
			if g.holdsData && words[0] != "take" && len(g.Nodes) > 0 {
				servers, err := f.servers()
				if err != nil {
					t.Fatal(err)
				}
				for i, owner := range f.Slots {
					if g.Slots[i] != owner && g.Slots[i] != servers[i] && servers[i] != "" {
						t.Fatalf("seed %d, step %d, %v: %s has lost slot %d without a take", seed, step, words, servers[i], i)
					}
				}
			}
			text, err := g.Encode()
			if err != nil {
				t.Fatalf("seed %d, step %d, %v: %v\n%s", seed, step, words, err, brief(f))
			}
			if back, err := Decode(text); err != nil || brief(back) != brief(g) {
				t.Fatalf("seed %d, step %d, %v: %s was decoded as %v, %v", seed, step, words, brief(g), back, err)
			}
			if before, err := f.Encode(); err != nil || !bytes.Equal(before, text) {
				checkEven(t, g, f, words)
			}
			f = g
		}
	}
}

// checkEven checks changes that balance the slots: every node has its share to
// within one slot, and no unnecessary slots were moved.
func checkEven(t *testing.T, after, before *File, words []string) {
	t.Helper()
	switch words[0] {
	case "up", "down", "take":
		return
	}
	have, had := map[string]int{}, map[string]int{}
	moved := 0
	for i, owner := range after.finalOwners() {
		have[owner]++
		was := before.finalOwners()[i]
		had[was]++
		if was != owner {
			moved++
		}
	}
	var total, gained int
	for _, s := range after.Nodes {
		if s.State != Draining {
			total += int(s.Weight)
		}
	}
	for name, s := range after.Nodes {
		weight := int(s.Weight)
		if s.State == Draining {
			weight = 0
		}
		if d := have[name]*total - after.Parts*weight; d <= -total || d >= total {
			t.Fatalf("%v: %s has %d of %d slots for weight %d of %d: %s", words, name, have[name], after.Parts, weight, total, brief(after))
		}
		gained += max(0, have[name]-had[name])
	}
	if len(after.Nodes) == 0 || words[0] == "rm" && strings.Contains(strings.Join(before.Next, " "), words[1]) {
		return // slots that were moving to the removed node stay with their owners; they don't move but are counted above
	}
	if moved != gained {
		t.Fatalf("%v: %d slots move, but %d are enough: %s to %s", words, moved, gained, brief(before), brief(after))
	}
}

// Settled has the same result as calling Up, Take and Remove until all moves are
// complete.
func TestSettled(t *testing.T) {
	for _, algo := range []Algo{HRW, Slots, MD5} {
		f := testFile(algo, 5)
		edits(t, f, "join extra => \n drain node2 => ")
		want := f.Clone()
		if algo == Slots {
			for _, name := range want.names() {
				if err := want.Take(name, ""); err != nil && !errors.Is(err, errNoMovingSlots) {
					t.Fatal(err)
				}
			}
		}
		edits(t, want, "up extra => \n rm node2 => ")
		got := f.Settled()
		a, err := got.Encode()
		if err != nil {
			t.Fatal(err)
		}
		b, err := want.Encode()
		if err != nil || !bytes.Equal(a, b) {
			t.Errorf("%s: settled is\n%s, want\n%s, %v", algo, a, b, err)
		}
		if f.Nodes["extra"].State != Joining {
			t.Error("Settled changed the file")
		}
		if again := mustNew(t, got).File(); again == got || len(again.Nodes) != 5 {
			t.Errorf("the ring's file is %+v", again)
		}
	}
}
