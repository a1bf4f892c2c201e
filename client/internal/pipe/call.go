package pipe

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// Outcome is the result of one attempt of a call.
type Outcome uint8

const (
	// Replied: the node responded, possibly with an error.
	Replied Outcome = iota
	// Unsent: the pipe closed before the request was sent.
	Unsent
	// Broken: the pipe closed before a response arrived. The node may have received
	// the request.
	Broken
	// Expired: the deadline passed while the request was pending.
	Expired
	// Canceled: the context was canceled while the request was pending.
	Canceled
	// NotQueued: the deadline passed or the context was canceled before the request
	// was queued for the stream.
	NotQueued
	// Pending: the attempt is not over. The call is registered with the pipe.
	Pending
)

// Call is one request and the result of its last attempt. The caller owns it. While
// the call is registered with a pipe, the pipe's mutex guards the fields below
// "pipe". After the final outcome, the caller owns them again.
type Call struct {
	Verb Verb
	Path string
	// Local reports whether any node may respond, even a node without a leader.
	Local bool
	// Deadline limits all attempts together.
	Deadline time.Time
	// Delay is the time for which the node may hold the request on purpose.
	Delay time.Duration
	// HedgeDelay is the time after Due from which the call is late: RoundTrip then returns Pending,
	// so that the caller can send a copy elsewhere. Zero means never.
	HedgeDelay time.Duration
	// Urgent marks a small request that a full or draining pipe accepts too.
	Urgent bool
	// NoPings marks a request for which no response is ever due, so it causes no pings.
	NoPings bool
	// ID is the id of a write. It is zero until an id is assigned.
	ID WriteID
	// msg is the encoded request without its WriteID. For Get and Set, it also lacks the path and
	// the value, which are copied directly from the caller's memory to the stream's buffer.
	msg []byte
	// value is the value of a Set. It belongs to the caller.
	value []byte

	// pipe: the pipe's mutex guards these fields while the call is registered.
	tag     uint64
	chunk   uint64
	size    int
	alarmAt time.Time // when the call is late, and after that its deadline
	head    []byte    // the header of the message that contained reply
	reply   []byte
	done    chan Outcome // has room for Pending and the final outcome
	// Timeline is the timeline of the node that responded.
	Timeline Timeline
	// Cause is the reason for Unsent, Broken and NotQueued.
	Cause error
}

// WriteID identifies a write, so that the store applies it only once. Seq is at
// least 1. Ack is the lowest number of the client whose result it may still need.
type WriteID struct{ Client, Seq, Ack uint64 }

// Reset makes k an empty call that keeps its buffer and no reference to the caller's
// data. k must not be registered with a pipe.
func (k *Call) Reset() {
	msg := k.msg[:0]
	if cap(msg) > maxKeptBuffer {
		msg = nil
	}
	*k = Call{msg: msg, done: k.done}
}

// Copy returns a call with the same request and id, for another pipe. It shares k's
// buffers, and is never late. k may be pending.
func (k *Call) Copy() *Call {
	return &Call{
		Verb: k.Verb, Path: k.Path, Local: k.Local, Deadline: k.Deadline, Delay: k.Delay,
		Urgent: k.Urgent, NoPings: k.NoPings, ID: k.ID, msg: k.msg, value: k.value,
	}
}

// Done returns the channel on which a pending call receives its outcome. A call that is
// late first receives Pending.
func (k *Call) Done() <-chan Outcome { return k.done }

// TakeReply gives k the result of its copy.
func (k *Call) TakeReply(from *Call) {
	k.head = from.head
	k.reply = from.reply
	k.Timeline = from.Timeline
	k.Cause = from.Cause
}

// Encode sets the request message.
func (k *Call) Encode(req proto.Message) error {
	var err error
	k.msg, err = proto.MarshalOptions{}.MarshalAppend(k.msg[:0], req)
	return err
}

// Length returns the size of the encoded request without its WriteID.
func (k *Call) Length() int {
	n := len(k.msg)
	if k.handEncoded() {
		n += sizeField(fieldPath, len(k.Path)) + sizeField(setValue, len(k.value))
	}
	return n
}

// Header returns the header of the response.
func (k *Call) Header() *doozerpb.Header {
	var h doozerpb.Header
	// The header was already decoded once, when it was received.
	_ = proto.Unmarshal(k.head, &h)
	return &h
}

// Decode calls decode with the encoded response, or returns the error that the node sent.
// decode may keep its argument, but the responses of other calls then stay in memory too.
func (k *Call) Decode(decode func([]byte) error) (nodeErr *doozerpb.Error, err error) {
	result, nodeErr, err := decodeReply(k.reply, k.Verb)
	if nodeErr == nil && err == nil {
		err = decode(result)
	}
	return nodeErr, err
}

// Into returns a function for Decode that decodes into m.
func Into(m proto.Message) func([]byte) error {
	return func(b []byte) error { return proto.Unmarshal(b, m) }
}

// IsWrite reports whether the call needs a WriteID.
func (k *Call) IsWrite() bool { return k.Verb.idField() != 0 }

// timeout returns the timeout to send to the node, in milliseconds. It is slightly
// less than the remaining time, so that the node's error arrives before the
// deadline.
func (k *Call) timeout(now time.Time) uint32 {
	left := k.Deadline.Sub(now)
	left -= min(50*time.Millisecond, left/10)
	return uint32(min(max(left.Milliseconds(), 1), math.MaxUint32))
}

// Due returns when the response to a request sent at now is due.
// Like the node, it limits the delay to maxDelay and to half of the time left.
func (k *Call) Due(now time.Time) time.Time {
	if k.Delay <= 0 {
		return now
	}
	return now.Add(max(0, min(k.Delay, maxDelay, k.Deadline.Sub(now)/2)))
}

// SetDeadline sets the call's deadline to that of ctx, or to now+d if ctx has none.
func (k *Call) SetDeadline(ctx context.Context, now time.Time, d time.Duration) {
	if t, ok := ctx.Deadline(); ok {
		k.Deadline = t
		return
	}
	k.Deadline = now.Add(d)
}

// Timeline identifies the life of the store since its founding or last restore. The
// upper half is the epoch, the lower half the first four bytes of the timeline's id,
// which distinguishes restores with the same epoch. An unknown half is zero.
type Timeline uint64

// TimelineOf returns the timeline of the node that sent h.
func TimelineOf(h *doozerpb.Header) Timeline {
	t := Timeline(h.GetEpoch()) << 32
	if id := h.GetHistory(); len(id) >= 4 {
		t |= Timeline(binary.BigEndian.Uint32(id))
	}
	return t
}

// Epoch returns the number of the last restore, or 0 if it is unknown.
func (t Timeline) Epoch() uint64 { return uint64(t >> 32) }

// Compare returns 1 if t is newer than other, -1 if it is older, and 0 if they are
// the same or can't be compared. In the same epoch, the timeline with the larger id
// counts as newer.
func (t Timeline) Compare(other Timeline) int {
	if t.Epoch() == 0 || other.Epoch() == 0 {
		return 0
	}
	if c := cmp.Compare(t.Epoch(), other.Epoch()); c != 0 {
		return c
	}
	if uint32(t) == 0 || uint32(other) == 0 {
		return 0
	}
	return cmp.Compare(uint32(t), uint32(other))
}
