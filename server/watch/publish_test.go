package watch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

func mustGlob(t *testing.T, pattern string) *store.Glob {
	t.Helper()
	g, err := store.CompileGlob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// revOf returns the events of one rev.
func revOf(rev int64, count int, format string) (events []*store.Event) {
	for i := range count {
		events = append(events, store.Version{Path: fmt.Sprintf(format, i), Rev: rev, Ordinal: i, Last: i == count-1}.Event())
	}
	return events
}

// The hub keeps no more of a large rev than fits into a queue.
func TestLargeRevOverflows(t *testing.T) {
	h, _ := openHub(t, quota.Limits{WatchEvents: 10})
	all := h.subscribe(func() {}, false, mustGlob(t, "/a/*"))
	few := h.subscribe(func() {}, false, mustGlob(t, "/a/?"))
	h.publish(revOf(1, 100, "/a/%d"))
	if _, lagging := all.popAll(nil); !lagging || cap(h.feeds["/a/*"].matches) > 20 {
		t.Errorf("100 matches: lagging %v, with room for %d events", lagging, cap(h.feeds["/a/*"].matches))
	}
	if events, lagging := few.popAll(nil); lagging || len(events) != 10 {
		t.Errorf("10 matches: %d events, lagging %v", len(events), lagging)
	}
	if spare := emptied(make([]*sharedEvent, maxSpare+1)); spare != nil {
		t.Errorf("a list for %d events is kept", cap(spare))
	}
}

// If the applier gives up, each watch that may have missed a change lags, and no other.
func TestSlowGlobsDontHoldUpPublish(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	for i := range 1000 {
		h.subscribe(func() {}, false, mustGlob(t, fmt.Sprintf("/slow/**name%d*", i)))
	}
	woken := map[string]int{}
	subs := map[string]*subscription{}
	for _, glob := range []string{"/early/*", "/late/0", "/l*/*", "/other/*", "/**"} {
		subs[glob] = h.subscribe(func() { woken[glob]++ }, false, mustGlob(t, glob))
	}
	events := revOf(1, 1, "/early/%d")
	events = append(events, revOf(2, publishVisits/1000+1, "/slow/%d")...)
	h.publish(append(events, revOf(3, 1, "/late/%d")...))
	for glob, want := range map[string]string{
		"/early/*": "1 events, lagging false, woken 1",
		"/late/0":  "0 events, lagging true, woken 1",
		"/l*/*":    "0 events, lagging true, woken 1",
		"/**":      "0 events, lagging true, woken 1",
		"/other/*": "0 events, lagging false, woken 0",
	} {
		events, lagging := subs[glob].popAll(nil)
		if got := fmt.Sprintf("%d events, lagging %v, woken %d", len(events), lagging, woken[glob]); got != want {
			t.Errorf("%s: %s, want %s", glob, got, want)
		}
	}
}

func TestLongGlobCountsSeveralTimes(t *testing.T) {
	h, _ := openHub(t, quota.Limits{Watchers: 100})
	share := h.Shares.Of(access.Permit{})
	ordinary, e := h.Subscribe(share, mustGlob(t, "/services/prod/web/instances/**"))
	if e != nil || share.Used(quota.Watches) != 1 {
		t.Fatalf("an ordinary glob counts %d times, %v", share.Used(quota.Watches), e)
	}
	for _, glob := range []string{strings.Repeat("/a", 1000), strings.Repeat("/*", 500)} {
		if _, e := h.Subscribe(share, mustGlob(t, glob)); e == nil {
			t.Errorf("%.10s... was accepted, although it needs as much as hundreds of watches", glob)
		}
	}
	ordinary.Close()
	if used := share.Used(quota.Watches); used != 0 {
		t.Errorf("%d watches still count", used)
	}
}
