package store

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestPrefixChangeAfterPrepare checks that a condition on a prefix notices each write that
// overtakes its own, and that the repeated write gets the same error.
func TestPrefixChangeAfterPrepare(t *testing.T) {
	for op, fails := range map[string]bool{"/d/k1=2": true, "/d/k2=1": true, "-/d/k1": true, "/d/k/x=2": true, "/d/other=1": false} {
		r := newLevel4Rig(t, Config{})
		id := r.register()
		rev := r.must("/d/k1=1", "/d/k/x=1")
		conds := []Condition{{"/e", Missing, 0}, {"/d/k**", DirUnchanged, rev}}
		c := Command{Kind: Write, Client: id, Seq: 1, Conds: slices.Clone(conds), Ops: parseOps("/b=1")}
		if err := r.s.Prepare(&c); err != nil || c.Conds[0] != conds[0] {
			t.Fatalf("Prepare: %v, %v", c.Conds, err)
		}
		r.must(op)
		for range 2 {
			res, _ := r.apply(c)
			if (res.Err != nil) != fails || fails && res.Err.Error() != `"/d/k**": `+dirChanged {
				t.Errorf("after %s: %v, want it to fail: %t", op, res.Err, fails)
			}
		}
	}
}

// TestPrepareKeepsOtherConditions checks that a condition on a file never becomes one on a directory.
func TestPrepareKeepsOtherConditions(t *testing.T) {
	r := newLevel4Rig(t, Config{})
	cond := Condition{"/missing", Unchanged, r.must("/a=1")}
	c := Command{Kind: Write, Conds: []Condition{cond}}
	if err := r.s.Prepare(&c); err != nil || c.Conds[0] != cond {
		t.Errorf("Prepare: %v, %v", c.Conds, err)
	}
	c.Conds = slices.Repeat([]Condition{{"/a**", Unchanged, 1}}, 100)
	if steps, _ := r.s.Cost(&c); steps != 0 {
		t.Errorf("conditions on files cost %d steps", steps)
	}
}

func TestInvalidDirConditions(t *testing.T) {
	validate := func(path string, n int) error {
		c := Command{Kind: Write, Conds: slices.Repeat([]Condition{{path, DirUnchanged, 1}}, n)}
		return c.Validate(Options{})
	}
	for _, path := range []string{"d", "/d/", "/d/*", "/*/d/**", "d**", "/" + strings.Repeat("d", MaxGlob) + "**"} {
		if err := validate(path, 1); !errors.Is(err, ErrBadPath) {
			t.Errorf("%.20s: %v, want BadPath", path, err)
		}
	}
	if err := validate("/d", MaxConds); err != nil {
		t.Errorf("%d conditions: %v", MaxConds, err)
	}
	if err := validate("/d", MaxConds+1); !errors.Is(err, ErrBadRequest) {
		t.Errorf("one more: %v, want BadRequest", err)
	}
}
