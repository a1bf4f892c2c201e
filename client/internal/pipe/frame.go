package pipe

import (
	"fmt"
	"sync"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/format/frame"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// This file encodes and decodes the messages of Do field by field, without
// generated code. Each caller encodes its own request and decodes its own response,
// and the stream's two goroutines only move bytes. On the wire, the messages are
// ordinary DoRequests and DoResponses.

// Verb is the field number of an operation in Request.op and Response.result.
type Verb protowire.Number

const (
	VerbGet Verb = frame.FirstVerb + iota
	VerbSet
	VerbDel
	VerbTxn
	VerbStat
	VerbList
	VerbRev
	VerbSelf
	VerbNop
	VerbRegister
	VerbStatus
	VerbAwait
)

// String returns the verb's name in errors and logs, which is also its name in the
// protocol.
func (v Verb) String() string { return frame.Verbs[v-frame.FirstVerb] }

// idField returns the number of the WriteId field in the verb's request, or 0 if
// the request has none.
func (v Verb) idField() protowire.Number {
	switch v {
	case VerbSet:
		return 4
	case VerbDel, VerbTxn:
		return 3
	}
	return 0
}

const (
	fieldTag     = protowire.Number(1)
	fieldTimeout = protowire.Number(2)
	fieldError   = protowire.Number(2)

	doRequests  = protowire.Number(1)
	doHeader    = protowire.Number(1)
	doResponses = protowire.Number(2)
	doGoingAway = protowire.Number(3)

	// In both GetRequest and SetRequest.
	fieldPath = protowire.Number(1)

	getRev   = protowire.Number(2)
	getLocal = protowire.Number(3)

	setValue   = protowire.Number(2)
	setIf      = protowire.Number(3)
	setMessage = protowire.Number(5)

	pingTag      = 0
	smallBuffer  = 4 << 10
	writeIDBound = 40
)

// handEncoded reports whether EncodeGet or EncodeSet encoded the request.
func (k *Call) handEncoded() bool { return k.Verb == VerbGet || k.Verb == VerbSet }

// EncodeGet makes k a GetRequest.
func (k *Call) EncodeGet(rev int64, local bool) {
	if rev != 0 {
		k.msg = protowire.AppendTag(k.msg, getRev, protowire.VarintType)
		k.msg = protowire.AppendVarint(k.msg, uint64(rev))
	}
	if local {
		k.msg = protowire.AppendTag(k.msg, getLocal, protowire.VarintType)
		k.msg = protowire.AppendVarint(k.msg, 1)
	}
}

// EncodeSet makes k a SetRequest.
func (k *Call) EncodeSet(value []byte, cond *doozerpb.If, message string) {
	k.value = value
	if cond != nil {
		k.msg = protowire.AppendTag(k.msg, setIf, protowire.BytesType)
		k.msg = protowire.AppendVarint(k.msg, uint64(proto.Size(cond)))
		k.msg, _ = proto.MarshalOptions{}.MarshalAppend(k.msg, cond) // can't fail: an If has no text that could be invalid UTF-8
	}
	k.msg = appendField(k.msg, setMessage, message)
}

// appendField appends a string or bytes field unless it is empty.
func appendField[T ~string | ~[]byte](b []byte, num protowire.Number, v T) []byte {
	if len(v) == 0 {
		return b
	}
	b = protowire.AppendTag(b, num, protowire.BytesType)
	return append(protowire.AppendVarint(b, uint64(len(v))), v...)
}

// sizeField returns how many bytes appendField appends for a value of n bytes.
func sizeField(num protowire.Number, n int) int {
	if n == 0 {
		return 0
	}
	return protowire.SizeTag(num) + protowire.SizeBytes(n)
}

// appendRequest appends one element of DoRequest.requests: the call k with its tag
// and a timeout in milliseconds.
func appendRequest(b []byte, k *Call, tag uint64, timeout uint32) []byte {
	var id [writeIDBound]byte
	idField := appendWriteID(id[:0], k)
	opLen := k.Length() + len(idField)
	n := protowire.SizeTag(fieldTag) + protowire.SizeVarint(tag) +
		protowire.SizeTag(fieldTimeout) + protowire.SizeVarint(uint64(timeout)) +
		protowire.SizeTag(protowire.Number(k.Verb)) + protowire.SizeBytes(opLen)
	b = protowire.AppendTag(b, doRequests, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(n))
	b = protowire.AppendTag(b, fieldTag, protowire.VarintType)
	b = protowire.AppendVarint(b, tag)
	b = protowire.AppendTag(b, fieldTimeout, protowire.VarintType)
	b = protowire.AppendVarint(b, uint64(timeout))
	b = protowire.AppendTag(b, protowire.Number(k.Verb), protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(opLen))
	b = append(b, k.msg...)
	if k.handEncoded() {
		b = appendField(b, fieldPath, k.Path)
		b = appendField(b, setValue, k.value)
	}
	return append(b, idField...)
}

// appendWriteID appends the WriteId field of a write, and nothing for a read. The
// field is not part of k.msg because a retry may use another id.
func appendWriteID(b []byte, k *Call) []byte {
	if k.ID == (WriteID{}) {
		return b
	}
	var m [writeIDBound]byte
	id := m[:0]
	for i, v := range [...]uint64{k.ID.Client, k.ID.Seq, k.ID.Ack} {
		id = protowire.AppendTag(id, protowire.Number(i+1), protowire.VarintType)
		id = protowire.AppendVarint(id, v)
	}
	b = protowire.AppendTag(b, k.Verb.idField(), protowire.BytesType)
	return protowire.AppendBytes(b, id)
}

// reply is one element of DoResponse.responses. body is still encoded and shares
// the memory of the message.
type reply struct {
	tag  uint64
	body []byte
}

// responseBatch is a decoded DoResponse.
type responseBatch struct {
	header    []byte
	replies   []reply
	goingAway bool
}

// parse decodes a DoResponse into d and reuses d's memory.
func (d *responseBatch) parse(b []byte) error {
	d.header = nil
	d.replies = d.replies[:0]
	d.goingAway = false
	return frame.EachField(b, func(f frame.Field) error {
		switch {
		case f.Num == doHeader && f.IsBytes:
			d.header = f.Bytes
		case f.Num == doResponses && f.IsBytes:
			r := reply{body: f.Bytes}
			err := frame.EachField(r.body, func(f frame.Field) error {
				if f.Num == fieldTag && !f.IsBytes {
					r.tag = f.Varint
				}
				return nil
			})
			if err != nil {
				return err
			}
			d.replies = append(d.replies, r)
		case f.Num == doGoingAway && !f.IsBytes:
			d.goingAway = f.Varint != 0
		}
		return nil
	})
}

// decodeReply returns the encoded response of verb v, which is a part of body, or the
// error that the node sent.
func decodeReply(body []byte, v Verb) (result []byte, nodeErr *doozerpb.Error, err error) {
	err = frame.EachField(body, func(f frame.Field) error {
		switch {
		case !f.IsBytes:
		case f.Num == fieldError:
			nodeErr = &doozerpb.Error{}
			return proto.Unmarshal(f.Bytes, nodeErr)
		case f.Num == protowire.Number(v):
			result = f.Bytes
		}
		return nil
	})
	if err == nil && result == nil && nodeErr == nil {
		err = fmt.Errorf("the response to %s has no result", v)
	}
	return result, nodeErr, err
}

// outFrame and inFrame are the stream's messages in encoded form.
type (
	outFrame struct{ buf *[]byte }
	inFrame  struct{ data []byte }
)

// rawCodec passes frames through unchanged. It has the name of the protobuf codec
// because the frames are encoded protobuf messages.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

// Marshal gives up ownership of the buffer. gRPC returns it to the pool after
// writing it.
func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.NewBuffer(v.(*outFrame).buf, &buffers)}, nil
}

// Unmarshal copies the message. All of its replies share this copy, which remains
// in memory until the last caller has decoded its reply.
func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	v.(*inFrame).data = data.Materialize()
	return nil
}

// buffers keeps the buffers for batches of all pipes, so that an idle pipe has none.
var buffers bufferPool

// bufferPool implements mem.BufferPool.
type bufferPool struct{ pool sync.Pool }

// Get returns an empty buffer with a capacity of at least length bytes.
func (p *bufferPool) Get(length int) *[]byte {
	if b, ok := p.pool.Get().(*[]byte); ok && cap(*b) >= length {
		*b = (*b)[:0]
		return b
	}
	b := make([]byte, 0, max(length, smallBuffer))
	return &b
}

// Put returns a buffer to the pool. It drops very large buffers.
func (p *bufferPool) Put(b *[]byte) {
	if cap(*b) <= 2*batchBytes {
		p.pool.Put(b)
	}
}
