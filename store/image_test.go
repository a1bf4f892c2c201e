package store

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestImageOfChangingStore writes, deletes, forgets, captures and raises the level between the
// steps of a listing. The image must have the records from its start.
func TestImageOfChangingStore(t *testing.T) {
	dropped, late := 0, 0
	for seed := range need.Size[uint64](2, 8) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		r := &rig{t: t, s: NewAt(2 + rnd.IntN(3))}
		r.configure(Config{History: 50 << rnd.IntN(7), Volatile: "/v/**"})
		name := func() string {
			return pick(rnd, []string{"a", "a-", "a.b", "v", "b"}) + pick(rnd, []string{"", fmt.Sprint(rnd.IntN(60))})
		}
		change := func() {
			var ops []string
			for range 1 + rnd.IntN(3) {
				path := "/" + name() + "/" + name() + pick(rnd, []string{"", "/" + name()})
				ops = append(ops, pick(rnd, []string{"-" + path, path + "=1", path + "=" + strings.Repeat("x", rnd.IntN(1500))}))
			}
			r.write(ops...)
		}
		for range need.Size(8_000, 20_000) {
			change()
		}
		want := snapshot(t, r.s)
		im := r.s.BeginImage()
		for more := true; more; more = r.s.ContinueImage(im) {
			for range rnd.IntN(1000) {
				change()
			}
			switch rnd.IntN(8) {
			case 0:
				r.s.Capture()
			case 1:
				c := r.s.Capture()
				change()
				r.s.Uncapture(c)
			case 2:
				r.system(LevelFile, "4")
			case 3:
				r.system(ForgetFile, pick(rnd, []string{"/", "/b", "/v"}))
			case 4:
				var all []string
				r.s.Each("/"+name()+"/**", func(e *Event) { all = append(all, "-"+e.Path()) })
				for ops := range slices.Chunk(all, MaxOps) {
					r.must(ops...)
				}
			}
		}
		change()
		r.s.EndImage(im)
		var keys []string
		got := records{}
		if err := im.Records(func(k, v []byte) error {
			keys = append(keys, string(k))
			return got.put(k, v)
		}); err != nil {
			t.Fatal(err)
		}
		sameRecords(t, fmt.Sprint("seed ", seed), got, want)
		if !slices.Equal(keys, slices.Sorted(maps.Keys(want))) || len(r.s.unsaved.images) > 0 {
			t.Fatalf("seed %d: the keys are out of order, or the store still has the image", seed)
		}
		dropped += len(im.dropped)
		late += len(im.late)
	}
	t.Logf("%d dropped and %d late versions", dropped, late)
	if dropped == 0 || late == 0 {
		t.Error("a kind of change never happened")
	}
}

// The files of /a-b come before those of /a. A step below /a must not visit them again.
func TestImageStepSkipsListedDirectories(t *testing.T) {
	r := newRig(t)
	for i := range imageStep + 1 {
		r.must(fmt.Sprintf("/a/%d=v", i))
	}
	r.must("/a-b/x=v")
	im := r.s.BeginImage()
	r.s.ContinueImage(im)
	r.s.lookup("/a-b/x").path = "/z" // a second visit would list it again
	for r.s.ContinueImage(im) {
	}
	if im.listed == "/z" || len(slices.Concat(im.versions...)) != int(r.s.versions) {
		t.Errorf("%d of %d versions are listed, up to %s", len(slices.Concat(im.versions...)), r.s.versions, im.listed)
	}
}

func TestDrainedVersionsAreNotRetained(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 1})
	paths := []string{"/a", "/b", "/c", "/d"}
	for _, path := range paths {
		r.must(path + "=" + strings.Repeat("v", 10_000))
	}
	im := r.s.BeginImage()
	for r.s.ContinueImage(im) {
	}
	for range 100 {
		for _, path := range slices.Backward(paths) {
			r.must(path + "=")
		}
	}
	var retained []int64
	_ = im.Drain(func(key, _ []byte) error {
		if key[0] == versionKey {
			retained = append(retained, im.Retained()/10_000)
		}
		return nil
	})
	if want := []int64{4, 4, 3, 2}; !slices.Equal(retained, want) {
		t.Errorf("it has retained %v versions, want %v", retained, want)
	}
}
