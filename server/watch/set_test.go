package watch

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"google.golang.org/grpc"
)

// sendOnlyStream is the stream of a caller that opens invalid watches without end and reads
// no responses.
type sendOnlyStream struct {
	grpc.BidiStreamingServer[doozerpb.WatchesRequest, doozerpb.WatchesResponse]
	ctx      context.Context
	received int
}

func (s *sendOnlyStream) Context() context.Context { return s.ctx }

func (s *sendOnlyStream) Recv() (*doozerpb.WatchesRequest, error) {
	s.received++
	if s.received > 1000 {
		<-s.ctx.Done() // the test has failed
	}
	if s.ctx.Err() != nil {
		return nil, s.ctx.Err()
	}
	list := make([]*doozerpb.WatchesRequest_Open, 1000)
	for i := range list {
		list[i] = &doozerpb.WatchesRequest_Open{Id: 1, Watch: &doozerpb.WatchRequest{Glob: "invalid"}}
	}
	return &doozerpb.WatchesRequest{Open: list}, nil
}

func (s *sendOnlyStream) SendMsg(any) error {
	<-s.ctx.Done()
	return errors.New("canceled")
}

// TestUnreadErrors: errors of rejected watches don't accumulate while the caller reads
// none of them.
func TestUnreadErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := openHub(t, quota.Limits{})
		ctx, cancel := context.WithCancel(t.Context())
		s := &sendOnlyStream{ctx: ctx}
		done := make(chan struct{}, 2)
		go func() {
			h.Watches(s, access.OpenCaller(""), func(receive func()) {
				go func() { receive(); done <- struct{}{} }()
			})
			done <- struct{}{}
		}()
		synctest.Wait() // sender and receiver are blocked
		if most := 3 * outboxBytes / markBytes / 1000; s.received == 0 || s.received > most {
			t.Errorf("received %d messages, want at most %d", s.received, most)
		}
		cancel()
		<-done
		<-done
	})
}

func TestOpenWithoutAWatch(t *testing.T) {
	h, _ := openHub(t, quota.Limits{})
	c := newCall(t, h, access.OpenCaller(""))
	c.Open(1, nil)
	c.want(t, "BAD_GLOB")
}

// Otherwise a stream could open no more watches after some thousand messages.
func TestDeliveryMakesRoomInTheOutbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := openHub(t, quota.Limits{})
		set := h.newSet(new(keepStream), access.OpenCaller(""))
		defer set.close()
		set.fail(1, &doozerpb.Error{Message: strings.Repeat("x", outboxBytes)})
		go set.openWatches([]*doozerpb.WatchesRequest_Open{{Id: 2, Watch: &doozerpb.WatchRequest{Glob: "/a"}}})
		synctest.Wait()
		if h.Len() != 0 {
			t.Error("a watch was opened while the outbox was full")
		}
		if err := set.deliver(time.Time{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if h.Len() != 1 {
			t.Error("the watch still waits after the delivery")
		}
	})
}
