package watch

import (
	"context"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
	"google.golang.org/grpc"
)

// If the rev of a snapshot or of the next event drops out of the history, the read
// fails with errTooLate.
func TestRevLeavesTheHistory(t *testing.T) {
	h, write := openHub(t, quota.Limits{})
	short := store.Command{Kind: store.Configure, Config: &store.Config{History: 2}}
	h.Machine.Apply(1, 1, [][]byte{short.Append(nil)}, make([]any, 1))
	for range 9 {
		write("/a", "v")
	}
	g, _ := store.CompileGlob("/**")
	w := &watcher{hub: h, set: h.NewStepper(emptyStream{}).set, glob: g, ctx: t.Context()}
	if err := w.sendFiles(h.Machine.Oldest() - 1); err != errTooLate {
		t.Errorf("snapshot: %v", err)
	}
	w.cursor = h.Machine.Oldest() - 1
	if err := w.readHistory(h.Machine.Rev()); err != errTooLate {
		t.Errorf("history: %v", err)
	}
}

// A snapshot at rev 0 has no files, even if files were written before it is read.
func TestSnapshotOfNothing(t *testing.T) {
	h, write := openHub(t, quota.Limits{})
	write("/a", "1")
	g, _ := store.CompileGlob("/**")
	s := h.NewStepper(emptyStream{})
	w := &watcher{hub: h, set: s.set, glob: g, ctx: t.Context()}
	if err := w.sendFiles(0); err != nil {
		t.Error(err)
	}
	if len(s.set.outbox) > 0 {
		t.Error("a message with files that are newer than the snapshot")
	}
}

// emptyStream is a stream without a client.
type emptyStream struct{ grpc.ServerStream }

func (emptyStream) Context() context.Context { return context.Background() }

func TestSnapshotComesInParts(t *testing.T) {
	for _, limits := range []quota.Limits{{PageEntries: 1}, {MessageBytes: 1}} {
		h, set := openHub(t, limits)
		set("/a", "v")
		set("/b", "v")
		c := newCall(t, h, access.OpenCaller(""))
		c.Open(1, &doozerpb.WatchRequest{Glob: "/*", Snapshot: true})
		c.want(t, "PROGRESS", "SNAPSHOT /a", "SNAPSHOT /b", "SNAPSHOT_END")
	}
}

// The state of a quarantined node may be wrong, so it must not complete a snapshot.
func TestQuarantineEndsASnapshot(t *testing.T) {
	h, set := openHub(t, quota.Limits{PageEntries: 1})
	set("/a", "v")
	set("/b", "v")
	h.Machine.SetQuarantine("its hash differs")
	c := newCall(t, h, access.OpenCaller(""))
	c.Open(1, &doozerpb.WatchRequest{Glob: "/*", Snapshot: true})
	c.want(t, "PROGRESS", "SNAPSHOT /a", "QUARANTINED")
}

// Nobody would release a batch with the events that were found before the error.
func TestFailedReadKeepsNoBatch(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	set := &watchSet{reserved: h.Shares.Of(access.Permit{}).NewReservation()}
	w := &watcher{hub: h, set: set, ctx: t.Context()}
	_, err := w.read(doozerpb.WatchResponse_EVENTS, 0, func() ([]*store.Event, *store.Error) {
		return revOf(1, 1000, "/a/%d"), &store.Error{Code: store.TooLate}
	})
	if err != errTooLate || len(h.batches.byKey) != 0 {
		t.Errorf("got %v and %d batches, want errTooLate and none", err, len(h.batches.byKey))
	}
}
