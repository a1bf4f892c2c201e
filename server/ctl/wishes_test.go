package ctl

import (
	"fmt"
	"strings"
	"testing"
)

// TestRemoveAll checks that the last remaining node can't be removed.
func TestRemoveAll(t *testing.T) {
	for _, c := range []struct{ leaving, silent, want string }{
		{"", "", ""},
		{"b", "", ""},
		{"b", "c", "b is already being removed"},
		{"b c", "", "b is already being removed"},
		{"", "b c", "a is the last node that answers"},
	} {
		w := WishBuilder{voters: []uint64{1, 2, 3}, writes: map[string]string{}}
		w.reachable = func(id uint64) bool { return !strings.Contains(c.silent, string(rune('a'+id-1))) }
		for i, name := range []string{"a", "b", "c"} {
			f := &Node{ID: uint64(i + 1), Name: name, Role: Voter}
			if strings.Contains(c.leaving, name) {
				f.Wish = "leave"
			}
			w.nodes = append(w.nodes, f)
		}
		if err := w.Remove("a"); (c.want == "") != (err == nil) || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// TestWishesForNamesakes checks which node a request means while c is being
// replaced. Node 3 is the old c, a voter, and node 4 the new one, a standby. Node 6
// has replaced a node with ID 7, and both were named d.
func TestWishesForNamesakes(t *testing.T) {
	for _, c := range []struct {
		request      string
		silent, wish uint64
		want         string // written wishes, or a part of the error
	}{
		{"remove c", 3, 0, "3:leave"},
		{"remove c", 4, 0, "4:leave"},
		{"remove c", 0, 0, "nodes 3 and 4 are both named c"},
		{"remove 3", 3, 0, "3:leave"},
		{"remove 4", 3, 0, "4:leave"},
		{"remove 1", 3, 0, "5:leave"}, // node 5 is named 1
		{"remove 9", 3, 0, `no node "9"`},
		{"swap c b", 3, 0, "2:voter 3:standby"},
		{"swap a c", 3, 0, "1:standby 4:voter"},
		{"swap 3 4", 3, 0, "3:standby 4:voter"},
		{"keep c", 3, 3, "3:"},
		{"keep c", 3, 4, "4:"},
		{"keep 4", 3, 4, "4:"},
		{"remove d", 3, 0, "the node d with ID 7 has already been removed; to remove the one with ID 6, run 'doozer cluster remove 6'"},
		{"remove 6", 3, 0, "6:leave"},
		{"swap d b", 3, 0, "to replace the one with ID 6, run 'doozer cluster swap 6 b'"},
		{"swap 6 b", 3, 0, "2:voter 6:standby"},
		{"keep d", 3, 6, "6:"},
	} {
		w := WishBuilder{voters: []uint64{1, 3, 5, 6}, writes: map[string]string{}}
		w.reachable = func(id uint64) bool { return id != c.silent }
		for i, name := range []string{"a", "b", "c", "c", "1", "d"} {
			f := &Node{ID: uint64(i + 1), Name: name, Role: Standby}
			if w.isVoter(f) {
				f.Role = Voter
			}
			if f.ID == c.wish {
				f.Wish = "leave"
			}
			if f.Name == "d" {
				f.namesake = "7"
			}
			w.nodes = append(w.nodes, f)
		}
		words := strings.Fields(c.request)
		var err error
		switch words[0] {
		case "remove":
			err = w.Remove(words[1])
		case "swap":
			err = w.Swap(words[1], words[2])
		default:
			err = w.Cancel(words[1])
		}
		var wrote []string
		for _, f := range w.nodes {
			if wish, ok := w.writes[Path(f.ID, "wish")]; ok {
				wrote = append(wrote, fmt.Sprint(f.ID, ":", wish))
			}
		}
		got := strings.Join(wrote, " ")
		if err != nil {
			got = err.Error()
		}
		if got != c.want && (err == nil || !strings.Contains(got, c.want)) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// TestSwapWishes applies swaps one after another. The voters are a, b and c, the
// standbys d and e.
func TestSwapWishes(t *testing.T) {
	for _, c := range []struct{ swaps, want, refusal string }{
		{"a-d", "a:standby d:voter", ""},
		{"a-d a-d", "a:standby d:voter", ""},
		{"a-d b-e", "a:standby b:standby d:voter e:voter", ""},
		{"a-d b-d", "a:standby d:voter", "d is already going to vote in place of a"},
		{"a-d a-e", "a:standby e:voter", ""}, // the second swap replaces the first
		{"a-d keep-a b-d", "b:standby d:voter", ""},
		{"a-d keep-a b-e", "b:standby e:voter", ""},
		{"a-d keep-a", "", ""},
		{"a-d keep-d", "", ""},
		{"a-d b-e keep-a", "b:standby d:voter e:voter", ""}, // d and e stay chosen, because /ctl doesn't record the pairs
	} {
		var files []*Node
		for i, name := range []string{"a", "b", "c", "d", "e"} {
			files = append(files, &Node{ID: uint64(i + 1), Name: name})
		}
		refused := ""
		for s := range strings.FieldsSeq(c.swaps) {
			w := WishBuilder{nodes: files, voters: []uint64{1, 2, 3}, writes: map[string]string{}}
			out, in, _ := strings.Cut(s, "-")
			var err error
			if out == "keep" {
				err = w.Cancel(in)
			} else {
				err = w.Swap(out, in)
			}
			if err != nil {
				refused += err.Error()
				continue
			}
			for _, f := range files {
				if wish, ok := w.writes[Path(f.ID, "wish")]; ok {
					f.Wish = wish
				}
			}
		}
		var got []string
		for _, f := range files {
			if f.Wish != "" {
				got = append(got, f.Name+":"+f.Wish)
			}
		}
		if is := strings.Join(got, " "); is != c.want || !strings.Contains(refused, c.refusal) || c.refusal == "" && refused != "" {
			t.Errorf("%s: %s, rejected with %q; want %s, %q", c.swaps, is, refused, c.want, c.refusal)
		}
	}
}
