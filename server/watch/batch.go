package watch

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc/mem"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/changes"
	"github.com/doozer-store/doozer/server/nocopy"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// batch has the events of one message that was read from the store. A large rev overflows the
// queues of all its watches, and they read it at the same time. Those that find the same events
// share a batch, so the rev is encoded once, and its memory counts once.
type batch struct {
	events []*store.Event
	size   int          // of the encoded events
	grant  *quota.Grant // nil if the batch is too small to count and to share

	// Each form of the events is created for the first watch that needs it.
	encoded func() mem.BufferSlice
	decoded func() []*doozerpb.Event
	// pooled is the encoded form, if that must be freed with the grant. Each message has
	// its own reference.
	pooled mem.BufferSlice
}

func newBatch(events []*store.Event) *batch {
	b := &batch{events: events}
	for _, e := range events {
		b.size += wire.BytesSize(wire.EventSize(e))
	}
	b.encoded = sync.OnceValue(b.encode)
	b.decoded = sync.OnceValue(func() []*doozerpb.Event {
		decoded := make([]*doozerpb.Event, len(events))
		for i, e := range events {
			decoded[i] = wire.EventOf(e, true)
		}
		return decoded
	})
	return b
}

// encode encodes the events as fields of a WatchResponse. A full node has no room for garbage, so a
// large batch refers to its values, or has a buffer of grpc's pool.
func (b *batch) encode() mem.BufferSlice {
	if nocopy.IsWorthwhile(b.size, len(b.events)) {
		// Can't fail, because all strings were checked for valid UTF-8 when received.
		parts, _ := nocopy.Marshal(&doozerpb.WatchResponse{Events: b.decoded()})
		return parts
	}
	if b.grant == nil {
		return mem.BufferSlice{mem.SliceBuffer(b.appendEvents(make([]byte, 0, b.size)))}
	}
	buf := mem.DefaultBufferPool().Get(b.size)
	*buf = b.appendEvents((*buf)[:0])
	b.pooled = mem.BufferSlice{mem.NewBuffer(buf, mem.DefaultBufferPool())}
	return b.pooled
}

func (b *batch) appendEvents(buf []byte) []byte {
	for _, e := range b.events {
		buf = wire.AppendWatchEvent(buf, e)
	}
	return buf
}

// batchCache has the batches that are being sent. It is safe for concurrent use.
type batchCache struct {
	mu    sync.Mutex // guards byKey
	byKey map[batchKey]*batch
}

// batchKey is equal for equal batches, and rarely for others.
type batchKey struct {
	first, last *store.Event
	n           int
}

// read calls find in the caller's turn, and returns a batch with its result. It waits until the
// node has memory for the batch. It keeps no events meanwhile, and calls find again afterwards.
// room must be empty, and is empty on return. The caller must release the batch's grant.
func (c *batchCache) read(ctx context.Context, room *quota.Reservation, find func() []*store.Event) (*batch, error) {
	defer room.Release()
	var b *batch
	err := room.Fill(ctx, func() bool {
		b = c.intern(find(), room)
		return b != nil
	})
	return b, err
}

// intern returns a batch with events, which may exist already. It returns nil if that needs more
// memory than room can get.
func (c *batchCache) intern(events []*store.Event, room *quota.Reservation) *batch {
	if len(events) == 0 {
		return newBatch(nil)
	}
	key := batchKey{events[0], events[len(events)-1], len(events)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.byKey[key]; b != nil && slices.Equal(b.events, events) && b.grant.Retain() {
		return b
	}
	if !room.Try(changes.Memory(events)) {
		return nil
	}
	b := newBatch(events)
	if !room.Empty() && !room.InAllowance() {
		c.byKey[key] = b
	}
	b.grant = room.ToGrant(func() {
		c.remove(key, b)
		b.pooled.Free()
	})
	return b
}

func (c *batchCache) remove(key batchKey, b *batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey[key] == b {
		delete(c.byKey, key)
	}
}
