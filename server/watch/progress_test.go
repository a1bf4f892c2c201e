package watch

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
)

func TestProgressInterval(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	for _, tt := range []struct {
		streams   int64
		ms, maxMs uint32
		want      time.Duration
	}{
		{crowdStreams, 100, 5000, 100 * time.Millisecond},
		{crowdStreams + 1, 1000, 5000, 2 * time.Second},
		{3 * crowdStreams, 1000, 5000, 3 * time.Second},
		{100_000, 1000, 5000, 5 * time.Second},
		{100_000, 1000, 0, time.Second},
		{100_000, 2000, 1000, 2 * time.Second},
		{100_000, 0, 5000, 30 * time.Second},
	} {
		h.streams.Store(tt.streams)
		if got := h.progressInterval(&doozerpb.WatchRequest{ProgressMs: tt.ms, MaxProgressMs: tt.maxMs}); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

// A watch that can't resync keeps its position fresh while the history is short.
func TestProgressWithAShortHistory(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	h.streams.Store(100_000)
	now := time.Now()
	h.Now = func() time.Time { return now }
	index := uint64(0)
	apply := func(cmd store.Command) {
		index++
		h.Machine.Apply(index, now.UnixNano(), [][]byte{cmd.Append(nil)}, make([]any, 1))
	}
	want := func(when string, noResync bool, interval time.Duration) {
		t.Helper()
		req := &doozerpb.WatchRequest{ProgressMs: 1000, MaxProgressMs: 5000, NoResync: noResync}
		if got := h.progressInterval(req); got != interval {
			t.Errorf("%s, with no_resync %v: a mark every %v, want %v", when, noResync, got, interval)
		}
	}
	write := store.Command{Kind: store.Write, Ops: []store.Op{{Path: "/a"}}}
	apply(store.Command{Kind: store.Configure, Config: &store.Config{History: 10}})
	apply(write)
	want("with a complete history", true, 5*time.Second)
	for range 100 {
		apply(write)
	}
	want("after a burst", true, time.Second)
	want("after a burst", false, 5*time.Second)
	now = now.Add(shortHistory)
	want("later", true, 5*time.Second)
}

// receivedMark is a progress mark as a caller sees it.
type receivedMark struct {
	at       time.Time
	interval time.Duration
}

// markStream is the stream of a caller that opens watches and keeps their marks.
type markStream struct {
	grpc.BidiStreamingServer[doozerpb.WatchesRequest, doozerpb.WatchesResponse]
	ctx  context.Context
	open []*doozerpb.WatchesRequest_Open // nil for a Watch call
	sent bool

	mu    sync.Mutex
	marks map[uint64][]receivedMark
}

func (s *markStream) Context() context.Context { return s.ctx }

func (s *markStream) Recv() (*doozerpb.WatchesRequest, error) {
	if s.sent {
		<-s.ctx.Done()
		return nil, s.ctx.Err()
	}
	s.sent = true
	return &doozerpb.WatchesRequest{Open: s.open}, nil
}

func (s *markStream) SendMsg(m any) error {
	b := m.(*wire.EncodedMessage).Parts.Materialize()
	if s.open == nil {
		var res doozerpb.WatchResponse
		err := proto.Unmarshal(b, &res)
		s.add(1, res.ProgressMs)
		return err
	}
	var res doozerpb.WatchesResponse
	err := proto.Unmarshal(b, &res)
	for _, x := range res.Told {
		for _, id := range x.Ids {
			s.add(id, x.ProgressMs)
		}
	}
	return err
}

func (s *markStream) add(id uint64, ms uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.marks[id] = append(s.marks[id], receivedMark{time.Now(), time.Duration(ms) * time.Millisecond})
}

// The interval of an open watch follows the number of streams, if the watch allows it.
// Each mark announces the next one in time.
func TestProgressFollowsCrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := openHub(t, quota.Limits{})
		ctx, cancel := context.WithCancel(t.Context())
		flexible := &doozerpb.WatchRequest{Glob: "/a", ProgressMs: 1000, MaxProgressMs: 5000}
		fixed := &doozerpb.WatchRequest{Glob: "/a", ProgressMs: 1000}
		var wg sync.WaitGroup
		stream := func(reqs ...*doozerpb.WatchRequest) *markStream {
			s := &markStream{ctx: ctx, marks: map[uint64][]receivedMark{}}
			for i, req := range reqs {
				s.open = append(s.open, &doozerpb.WatchesRequest_Open{Id: uint64(i + 1), Watch: req})
			}
			return s
		}
		single, alone, mixed := stream(), stream(flexible), stream(flexible, fixed)
		wg.Go(func() { h.Watch(single, access.OpenCaller(""), flexible) })
		wg.Go(func() { h.Watches(alone, access.OpenCaller(""), wg.Go) })
		wg.Go(func() { h.Watches(mixed, access.OpenCaller(""), wg.Go) })
		for _, more := range []int64{0, 100_000, -100_000} {
			h.streams.Add(more)
			time.Sleep(time.Minute)
		}
		cancel()
		wg.Wait()

		for name, s := range map[string]*markStream{"Watch": single, "Watches": alone, "mixed": mixed} {
			var intervals []time.Duration
			marks := s.marks[1]
			for i, m := range marks[:len(marks)-1] {
				intervals = append(intervals, m.interval)
				if gap := marks[i+1].at.Sub(m.at); gap > m.interval || gap < m.interval/2 {
					t.Errorf("%s: a mark announced %v, and the next came after %v", name, m.interval, gap)
				}
			}
			if got, want := slices.Compact(intervals), []time.Duration{time.Second, 5 * time.Second, time.Second}; !slices.Equal(got, want) {
				t.Errorf("%s: intervals %v, want %v", name, got, want)
			}
		}
		if n := len(mixed.marks[2]); n < 180 {
			t.Errorf("the watch with a fixed interval got %d marks in 180 s", n)
		}
		if n := h.streams.Load(); n != 0 {
			t.Errorf("%d streams are counted after all have ended", n)
		}
	})
}

// Streams that start at any time tick at only tickPhases times in each interval, and
// never later than they should.
func TestTicksCoincide(t *testing.T) {
	phases := map[int]bool{}
	for ms := range 1000 {
		now := time.Unix(1e9, int64(ms)*1e6+123)
		d := untilTick(now, time.Second)
		if d > time.Second || d <= time.Second-time.Second/tickPhases {
			t.Fatalf("the tick after %v comes after %v", now, d)
		}
		phases[now.Add(d).Nanosecond()] = true
	}
	if len(phases) != tickPhases {
		t.Errorf("ticks at %d times in a second, want %d", len(phases), tickPhases)
	}
}
