package store

import (
	"errors"
	"fmt"
	"testing"
)

// check passes d to a Checker.
func (d records) check() error {
	var c Checker
	for _, k := range d.keys() {
		if err := c.Add([]byte(k), []byte(d[k])); err != nil {
			return err
		}
	}
	return c.Finish()
}

func TestCheckerOrder(t *testing.T) {
	var c Checker
	d := sampleRecords(t)[0]
	k := d.keys()[0]
	if err := c.Add([]byte(k), []byte(d[k])); err != nil {
		t.Fatal(err)
	}
	if err := c.Add([]byte(k), []byte(d[k])); !errors.Is(err, ErrDamaged) {
		t.Errorf("the same record again: %v", err)
	}
}

func TestHasNewerFormat(t *testing.T) {
	key := metaRecordKey()
	m := New().meta()
	current := m.record()
	flipped := append([]byte{level4Format + 1}, current[1:]...)
	newer := seal(key, []byte{level4Format + 1})
	if HasNewerFormat(key, current) || HasNewerFormat(key, flipped) || HasNewerFormat(key, nil) || !HasNewerFormat(key, newer) {
		t.Error("only a sealed meta record of a higher format is newer")
	}
	if other := []byte{horizonKey}; HasNewerFormat(other, seal(other, []byte{level4Format + 1})) {
		t.Error("a horizon counts as a newer format")
	}
}

func TestCheckerWithoutRecords(t *testing.T) {
	if err := new(Checker).Finish(); !errors.Is(err, ErrDamaged) {
		t.Errorf("no records: %v", err)
	}
}

// TestImage checks that later writes don't change an Image.
func TestImage(t *testing.T) {
	r := sampleStore(t)
	for _, level := range []int{2, 3} {
		want := snapshot(t, r.s)
		im := r.s.Image()
		r.apply(raiseCommand())
		for i := range 20 {
			r.must(fmt.Sprintf("/a/2=%d", i), fmt.Sprintf("/b/x=%d", i))
			r.register()
		}
		got := records{}
		if err := im.Records(got.put); err != nil {
			t.Fatal(err)
		}
		sameRecords(t, fmt.Sprint("level ", level), got, want)
	}
}
