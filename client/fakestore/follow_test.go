package fakestore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

func describe(v client.View) (text string) {
	for _, path := range slices.Sorted(maps.Keys(v.Files)) {
		text += fmt.Sprintf("%s=%s ", path, v.Files[path].Value)
	}
	return text
}

func setBoth(t *testing.T, c api, value string) int64 {
	t.Helper()
	rev, err := c.Txn(t.Context(), client.Txn{Do: []client.Op{client.SetOp("/app/a", []byte(value)), client.SetOp("/app/b", []byte(value))}})
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// onBoth runs a test with a fake and with a real client.
func onBoth(t *testing.T, test func(*testing.T, api)) {
	t.Run("fake", func(t *testing.T) { Bubble(t, func(t *testing.T, st *Store) { test(t, st.Client()) }) })
	t.Run("real", func(t *testing.T) {
		doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) { test(t, c.Client()) })
	})
}

func TestFollow(t *testing.T) {
	onBoth(t, func(t *testing.T, c api) {
		if _, err := client.Follow(t.Context(), c, "app"); !errors.Is(err, client.ErrBadGlob) {
			t.Errorf("a bad glob: %v", err)
		}
		opening, cancel := context.WithCancel(t.Context())
		f, err := client.Follow(opening, c, "/app/*")
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		first, _ := f.Next(t.Context())
		rev := setBoth(t, c, "1")
		next, err := f.Next(t.Context())
		if err != nil || next.Rev != rev || describe(next) != "/app/a=1 /app/b=1 " || len(first.Files) != 0 {
			t.Errorf("%q, then %q at rev %d, %v", describe(first), describe(next), next.Rev, err)
		}
		f.Close()
		if last, err := f.Next(t.Context()); !errors.Is(err, client.ErrClosed) || last.Rev != rev {
			t.Errorf("after Close: rev %d, %v", last.Rev, err)
		}
	})
}

func TestFollowAfterGaps(t *testing.T) {
	Bubble(t, func(t *testing.T, st *Store) {
		backup := st.Set("/app/old", "0")
		c := st.Client()
		f, err := client.Follow(t.Context(), c, "/app/*")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		check := func(when, want string) {
			t.Helper()
			time.Sleep(time.Minute)
			if v, err := f.View(); err != nil || describe(v) != want {
				t.Errorf("%s: %q, %v; want %q", when, describe(v), err, want)
			}
		}
		st.Set("/app/new", "1")
		check("after a change", "/app/new=1 /app/old=0 ")
		st.Restore(backup)
		check("after a restore", "/app/old=0 ")
		c.Cut()
		st.Set("/other", "")
		st.Del("/app/old")
		st.Set("/app/new", "2")
		st.Forget()
		c.Heal()
		check("after a gap", "/app/new=2 ")
		c.Cut()
		check("during an outage", "/app/new=2 ")
	})
}

func TestViews(t *testing.T) {
	onBoth(t, func(t *testing.T, c api) {
		var got []string
		for v, err := range client.Views(t.Context(), c, "/app/*") {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, describe(v))
			if len(got) == 1 {
				setBoth(t, c, "1")
				setBoth(t, c, "2")
			} else if len(got) == 3 {
				break
			}
		}
		if want := []string{"", "/app/a=1 /app/b=1 ", "/app/a=2 /app/b=2 "}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestWatchSteps(t *testing.T) {
	onBoth(t, func(t *testing.T, c api) {
		var sizes []int
		var revs, want []int64
		for step, err := range c.WatchSteps(t.Context(), "/app/*", client.Snapshot()) {
			if err != nil {
				t.Fatal(err)
			}
			sizes = append(sizes, len(step.Events))
			revs = append(revs, step.Rev)
			if len(sizes) == 1 {
				want = []int64{step.Rev, setBoth(t, c, "1"), setBoth(t, c, "2")}
			} else if len(sizes) == 3 {
				break
			}
		}
		if !slices.Equal(sizes, []int{0, 2, 2}) || !slices.Equal(revs, want) {
			t.Errorf("steps with %v events at the revs %v, want %v", sizes, revs, want)
		}
	})
}

// A snapshot and a resync are one step each, at the store's rev.
func TestStepsOfSnapshots(t *testing.T) {
	Bubble(t, func(t *testing.T, st *Store) {
		st.Set("/app/a", "")
		st.Set("/app/b", "")
		st.Set("/other", "")
		steps := make(chan client.Step, 10)
		go func() {
			for step := range st.Client().WatchSteps(t.Context(), "/app/*", client.Snapshot()) {
				steps <- step
			}
		}()
		if step := <-steps; step.Rev != st.Rev() || len(step.Events) != 2 {
			t.Errorf("the snapshot is %+v", step)
		}
		synctest.Wait()
		st.Restore(1)
		if step := <-steps; step.Rev != st.Rev() || !slices.ContainsFunc(step.Events, func(ev client.Event) bool { return ev.Del }) {
			t.Errorf("the resync is %+v", step)
		}
	})
}

func TestFollowRefusesDirectory(t *testing.T) {
	onBoth(t, func(t *testing.T, c api) {
		setBoth(t, c, "1")
		for path, advice := range map[string]string{"/app": "follow /app/**", "/app/a": "", "/app/missing": "", "/app/a/below": ""} {
			f, err := client.Follow(t.Context(), c, path)
			if err == nil {
				f.Close()
			}
			isRefused := errors.Is(err, client.ErrIsDir) && strings.HasSuffix(err.Error(), advice)
			if advice == "" && err != nil || advice != "" && !isRefused {
				t.Errorf("%s: %v", path, err)
			}
		}
	})
}
