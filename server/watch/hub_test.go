package watch

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
	"google.golang.org/protobuf/encoding/protowire"
)

// openHub returns a Hub on an empty Machine, and a function that writes a file.
func openHub(t testing.TB, limits quota.Limits) (h *Hub, set func(path, value string)) {
	db, err := checkpoint.Open(filepath.Join(t.TempDir(), "state.db"), checkpoint.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	m, err := state.New(state.Config{DB: state.DiskDB{DB: db}, Limits: limits.State})
	if err != nil {
		t.Fatal(err)
	}
	limits = limits.OrDefault()
	recorder := audit.New(func(string) {}, nil, slog.New(slog.DiscardHandler), time.Now)
	h = New(Config{
		Machine: m, Limits: &limits, Counters: new(Counters), Now: time.Now, Serving: t.Context(),
		Shares:       quota.NewShares(&limits, func() int64 { return int64(time.Hour) }, recorder),
		ReadIndex:    func(context.Context) *doozerpb.Error { return nil },
		AppendHeader: func(b []byte, _ protowire.Number) []byte { return b },
		RecordDenial: func(context.Context, string, string) {},
	})
	index := uint64(0)
	return h, func(path, value string) {
		index++
		cmd := store.Command{Kind: store.Write, Ops: []store.Op{{Path: path, Value: []byte(value)}}}
		if store.IsRule(path) {
			cmd.Kind = store.System
		}
		m.Apply(index, 1, [][]byte{cmd.Append(nil)}, make([]any, 1))
	}
}

// TestHubTwin compares the hub with a simple twin: each subscription receives all
// events that match its glob, in order, as long as it reads them.
func TestHubTwin(t *testing.T) {
	rng := rand.New(rand.NewPCG(13, 14))
	h, _ := openHub(t, quota.Limits{})
	globs := []string{"/**", "/a", "/a/*", "/a**", "/?/b", "/**/b", "/c/d/e", "/*/*/e"}
	paths := []string{"/a", "/a/b", "/x/b", "/c/d/e", "/ab", "/z", "/a/b/c/b"}
	type twin struct {
		sub  *subscription
		glob *store.Glob
		want []string
	}
	var twins []*twin
	rev := int64(0)
	for range 2000 {
		switch n := rng.IntN(10); {
		case n == 0 && len(twins) < 50:
			g, err := store.CompileGlob(globs[rng.IntN(len(globs))])
			if err != nil {
				t.Fatal(err)
			}
			twins = append(twins, &twin{sub: h.subscribe(func() {}, false, g), glob: g})
		case n == 1 && len(twins) > 0:
			i := rng.IntN(len(twins))
			twins[i].sub.close()
			twins = append(twins[:i], twins[i+1:]...)
		case n < 5:
			for _, tw := range twins {
				var got []string
				events, lagging := tw.sub.popAll(nil)
				for _, e := range events {
					got = append(got, fmt.Sprint(e.Rev, e.Path()))
				}
				if lagging || fmt.Sprint(got) != fmt.Sprint(tw.want) {
					t.Fatalf("%s got %v, want %v (lagging %v)", tw.glob, got, tw.want, lagging)
				}
				tw.want = nil
			}
		default:
			var events []*store.Event
			for range 1 + rng.IntN(4) {
				rev++
				events = append(events, store.Version{Path: paths[rng.IntN(len(paths))], Rev: rev, Last: true}.Event())
			}
			h.publish(events)
			for _, tw := range twins {
				for _, e := range events {
					if tw.glob.Match(e.Path()) {
						tw.want = append(tw.want, fmt.Sprint(e.Rev, e.Path()))
					}
				}
			}
			if h.rev.Load() != rev {
				t.Fatalf("published to %d, want %d", h.rev.Load(), rev)
			}
		}
	}
	for _, tw := range twins {
		tw.sub.close()
	}
	if h.Len() != 0 || h.queued.Load() != 0 || h.index.Len() != 0 {
		t.Errorf("remaining: %d watches, %d bytes, %d globs", h.Len(), h.queued.Load(), h.index.Len())
	}
}

// An event is encoded once, however many watches send it.
func TestWatchersShareBytes(t *testing.T) {
	h, set := openHub(t, quota.Limits{})
	var subs []*subscription
	for range 3 {
		g, _ := store.CompileGlob("/**")
		s := h.subscribe(func() {}, false, g)
		defer s.close()
		subs = append(subs, s)
	}
	set("/a", "v")
	var first []byte
	for _, s := range subs {
		events, lagging := s.popAll(nil)
		if lagging || len(events) != 1 {
			t.Fatalf("%d events, lagging %v", len(events), lagging)
		}
		b := events[0].buffer().ReadOnlyData()
		if first == nil {
			first = b
		}
		if &b[0] != &first[0] {
			t.Error("the bytes are not shared")
		}
	}
}

// TestQueueLimits fills the queue of a subscription that doesn't read. The
// subscription must start lagging, and then queue nothing more.
func TestQueueLimits(t *testing.T) {
	for _, l := range []quota.Limits{{WatchEvents: 3}, {WatchBytes: 100}, {HubBytes: 100}} {
		testQueueLimit(t, l)
	}
}

func testQueueLimit(t *testing.T, l quota.Limits) {
	h, set := openHub(t, l)
	g, _ := store.CompileGlob("/**")
	sub := h.subscribe(func() {}, false, g)
	defer sub.close()
	for range 10 {
		set("/a", strings.Repeat("v", 20))
	}
	if events, lagging := sub.popAll(nil); !lagging || len(events) > 0 || h.Queued() != 0 {
		t.Errorf("%d events, lagging %v, %d bytes", len(events), lagging, h.Queued())
	}
	if got := h.Counters.Lags.Load(); got != 1 {
		t.Errorf("%d lags", got)
	}
	sub.resume()
	set("/a", "v")
	if events, lagging := sub.popAll(nil); lagging || len(events) != 1 {
		t.Errorf("after resume: %d events, lagging %v", len(events), lagging)
	}
}

// BenchmarkHubPublish publishes events to 10,000 watches of different directories.
// Each event matches a single watch.
func BenchmarkHubPublish(b *testing.B) {
	h, _ := openHub(b, quota.Limits{})
	for i := range 10_000 {
		g, err := store.CompileGlob(fmt.Sprintf("/app/%d/*", i))
		if err != nil {
			b.Fatal(err)
		}
		s := h.subscribe(func() {}, false, g)
		b.Cleanup(s.close)
	}
	events := make([]*store.Event, 1)
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		events[0] = store.Version{Path: fmt.Sprintf("/app/%d/x", i%10_000), Rev: int64(i + 1), Last: true, Value: make([]byte, 100)}.Event()
		h.publish(events)
	}
}
