package watch

import (
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// watchesResponse is a WatchesResponse under construction. It refers to the encoded
// events instead of copying them.
type watchesResponse struct {
	set   *watchSet
	parts mem.BufferSlice // without the header
	size  int
}

// Field numbers of WatchesResponse and its Told messages. Events have the same
// number in Told and WatchResponse, so that both can share the encoded bytes.
const (
	fieldSetHeader    = 1
	fieldSetTold      = 2
	fieldToldIDs      = 1
	fieldToldKind     = 2
	fieldToldRev      = 3
	fieldToldError    = 5
	fieldToldProgress = 6
)

// addQueued is like add, for a message of outbox. If m is a read, addQueued performs it.
func (res *watchesResponse) addQueued(m *message) error {
	if m.read == nil {
		return res.add(m)
	}
	if !res.set.reserved.Empty() { // the read may wait for memory
		if err := res.flush(); err != nil {
			return err
		}
	}
	m = m.read()
	if m == nil {
		return nil
	}
	return res.add(m)
}

// add appends m. If the response would become too large, add sends it first. Each
// message of a Watch call is a separate response.
func (res *watchesResponse) add(m *message) error {
	if res.set.single {
		return res.set.sendAlone(m)
	}
	ids := 0
	for _, id := range m.ids {
		ids += protowire.SizeVarint(id)
	}
	n := wire.BytesSize(ids) + wire.UintSize(uint64(m.kind)) + wire.UintSize(uint64(m.rev)) + wire.UintSize(uint64(m.progressMs))
	events := m.eventBytes()
	var why []byte
	if m.err != nil {
		// Can't fail, because all strings were checked for valid UTF-8 when
		// received.
		why, _ = proto.Marshal(m.err)
		n += wire.BytesSize(len(why))
	}
	if m.grant() != nil {
		res.set.reserved.UseGrant(m.grant())
	} else if res.size > 0 && res.size+n+events > res.set.hub.Limits.MessageBytes {
		if err := res.flush(); err != nil {
			return err
		}
	}
	alone, err := res.reserve(n + events)
	if err != nil {
		return err
	}
	head := make([]byte, 0, n+16)
	head = wire.AppendLen(head, fieldSetTold, n+events)
	head = wire.AppendLen(head, fieldToldIDs, ids)
	for _, id := range m.ids {
		head = protowire.AppendVarint(head, id)
	}
	head = wire.AppendUint(head, fieldToldKind, uint64(m.kind))
	head = wire.AppendUint(head, fieldToldRev, uint64(m.rev))
	head = wire.AppendBytes(head, fieldToldError, why)
	head = wire.AppendUint(head, fieldToldProgress, uint64(m.progressMs))
	res.parts = m.appendEvents(append(res.parts, mem.SliceBuffer(head)))
	res.size += len(head) + events
	if alone || m.grant() != nil {
		return res.flush() // the room covers no further events
	}
	return nil
}

// reserve makes room for n more bytes. It prefers room for a full response. If that needs a wait,
// it sends what res has, and reserves for these bytes alone, which may fit into the allowance.
func (res *watchesResponse) reserve(n int) (alone bool, err error) {
	room := res.set.reserved
	limits := res.set.hub.Limits
	full := min(max(n, limits.MessageBytes), limits.ResponseBytes)
	if res.size+n < quota.SmallResponse || !room.Empty() || room.Try(full) {
		return false, nil
	}
	if err := res.flush(); err != nil {
		return false, err
	}
	err = room.Await(res.set.ctx, n)
	return !room.Empty(), err
}

// flush sends the message unless it is empty.
func (res *watchesResponse) flush() error {
	if len(res.parts) == 0 {
		return nil
	}
	head := res.set.hub.AppendHeader(make([]byte, 0, 64), fieldSetHeader)
	parts := append(mem.BufferSlice{mem.SliceBuffer(head)}, res.parts...)
	res.parts, res.size = nil, 0
	return res.set.stream.SendMsg(&wire.EncodedMessage{Parts: parts})
}

// sendAlone sends m as a WatchResponse.
func (ws *watchSet) sendAlone(m *message) error {
	if m.grant() != nil {
		ws.reserved.UseGrant(m.grant())
	} else if err := ws.reserved.Await(ws.ctx, m.eventBytes()); err != nil {
		return err
	}
	head := ws.hub.AppendHeader(make([]byte, 0, 96), wire.FieldWatchHeader)
	head = wire.AppendUint(head, wire.FieldWatchKind, uint64(m.kind))
	head = wire.AppendUint(head, wire.FieldWatchRev, uint64(m.rev))
	head = wire.AppendUint(head, wire.FieldWatchProgress, uint64(m.progressMs))
	if local, ok := ws.stream.(InProcessStream); ok {
		decoded := new(doozerpb.WatchResponse)
		if err := proto.Unmarshal(head, decoded); err != nil {
			return err
		}
		decoded.Events = m.decodedEvents()
		return local.SendDecoded(decoded)
	}
	parts := make(mem.BufferSlice, 1, 2+len(m.events))
	parts[0] = mem.SliceBuffer(head)
	return ws.stream.SendMsg(&wire.EncodedMessage{Parts: m.appendEvents(parts)})
}

// InProcessStream is implemented by the stream of a Watch call from inside the node. It gets
// messages that were never encoded. Other watches share their events.
type InProcessStream interface {
	SendDecoded(*doozerpb.WatchResponse) error
}

// grant returns the Grant that covers the events of m, or nil.
func (m *message) grant() *quota.Grant {
	if m.batch == nil {
		return nil
	}
	return m.batch.grant
}

// eventBytes returns the length of the encoded events, without encoding them.
func (m *message) eventBytes() (n int) {
	if m.batch != nil {
		return m.batch.size
	}
	for _, e := range m.events {
		n += wire.BytesSize(e.size)
	}
	return n
}

// appendEvents appends the encoded events to parts.
func (m *message) appendEvents(parts mem.BufferSlice) mem.BufferSlice {
	if m.batch != nil {
		encoded := m.batch.encoded()
		encoded.Ref()
		return append(parts, encoded...)
	}
	for _, e := range m.events {
		parts = append(parts, e.buffer())
	}
	return parts
}

// decodedEvents returns the events for an InProcessStream.
func (m *message) decodedEvents() (events []*doozerpb.Event) {
	if m.batch != nil {
		return m.batch.decoded()
	}
	for _, e := range m.events {
		events = append(events, e.decoded())
	}
	return events
}
