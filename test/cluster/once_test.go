package cluster_test

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/test/need"
)

// These are the numbers of the fields of DoResponse and Response that show a
// successful Set, from proto/doozer/v1/doozer.proto. The protocol never changes
// them.
const (
	fieldResponses = 2
	fieldSet       = 4
)

// isSetReply reports whether a DATA frame of a Do stream starts with a message that
// contains the response to a successful Set.
func isSetReply(frame []byte) bool {
	const prefix = 5 // length of the header of a gRPC message
	if len(frame) < prefix || frame[0] != 0 {
		return false
	}
	msg := frame[prefix:]
	if n := binary.BigEndian.Uint32(frame[1:]); uint32(len(msg)) > n {
		msg = msg[:n]
	}
	found := false
	fields(msg, func(num protowire.Number, response []byte) {
		if num == fieldResponses {
			fields(response, func(num protowire.Number, _ []byte) { found = found || num == fieldSet })
		}
	})
	return found
}

// fields calls fn for each embedded message of a protobuf message. It stops at the
// end, or where the message is truncated.
func fields(msg []byte, fn func(num protowire.Number, value []byte)) {
	for len(msg) > 0 {
		num, kind, n := protowire.ConsumeTag(msg)
		if n < 0 {
			return
		}
		msg = msg[n:]
		if kind != protowire.BytesType {
			if n = protowire.ConsumeFieldValue(num, kind, msg); n < 0 {
				return
			}
			msg = msg[n:]
			continue
		}
		value, n := protowire.ConsumeBytes(msg)
		if n < 0 {
			return
		}
		fn(num, value)
		msg = msg[n:]
	}
}

func TestTellsOfSet(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	message := func(result protowire.Number) []byte {
		r := protowire.AppendTag(nil, 1, protowire.VarintType)
		r = protowire.AppendVarint(r, 7)
		r = protowire.AppendTag(r, result, protowire.BytesType)
		r = protowire.AppendBytes(r, []byte{0x10, 5})
		m := protowire.AppendTag(nil, 1, protowire.BytesType)
		m = protowire.AppendBytes(m, []byte("header"))
		m = protowire.AppendTag(m, fieldResponses, protowire.BytesType)
		m = protowire.AppendBytes(m, r)
		return append([]byte{0, 0, 0, 0, byte(len(m))}, m...)
	}
	if !isSetReply(message(fieldSet)) {
		t.Error("a reply to Set was not recognized")
	}
	if isSetReply(message(3)) || isSetReply(message(2)) || isSetReply(nil) || isSetReply([]byte("settings")) {
		t.Error("another message was recognized as a reply to Set")
	}
	for n := range message(fieldSet) {
		isSetReply(message(fieldSet)[:n]) // a truncated message must not cause a panic
	}
}

// manualDeadline is a context whose deadline expires when the test calls expire.
type manualDeadline struct {
	context.Context
	once sync.Once
	done chan struct{}
}

func (c *manualDeadline) expire() { c.once.Do(func() { close(c.done) }) }

func (c *manualDeadline) Done() <-chan struct{} { return c.done }

func (c *manualDeadline) Err() error {
	select {
	case <-c.done:
		return context.DeadlineExceeded
	default:
		return c.Context.Err()
	}
}

// TestLostReplyWithoutRetry checks the error that a caller gets if its deadline
// expires after the reply to a successful write was lost.
func TestLostReplyWithoutRetry(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	lose := atomic.Bool{}
	ctx := &manualDeadline{Context: t.Context(), done: make(chan struct{})}
	c := start(t, cluster.Options{LoseReply: func(frame []byte) bool {
		if !lose.Load() || !isSetReply(frame) {
			return false
		}
		ctx.expire()
		return true
	}})
	cl := c.Client()
	mustSet(t, cl, "/x", "before")
	lose.Store(true)
	_, err := cl.Set(ctx, "/x", []byte("after"))
	lose.Store(false)
	if !errors.Is(err, client.ErrUnknownOutcome) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("set whose replies are all lost: %v; want ErrUnknownOutcome and DeadlineExceeded", err)
	}
	mustGet(t, cl, "/x", "after")
}
