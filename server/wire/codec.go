package wire

import (
	"errors"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/server/nocopy"
)

// codec is grpc's protobuf codec with two more types:
//
//   - EncodedMessage is a message that is already encoded. Do encodes its responses
//     directly from the store's events, and all watches that send an event share
//     the encoded bytes.
//   - RawMessage is a received message that stays encoded, so that it can be measured. The
//     requests of a DoRequest are decoded one at a time, so a message with millions of
//     empty requests needs no more memory than its own bytes.
type codec struct{ encoding.CodecV2 }

func NewCodec() codec { return codec{encoding.GetCodecV2(grpcproto.Name)} }

// EncodedMessage is an encoded protobuf message. grpc frees the buffers after writing or
// dropping the message.
type EncodedMessage struct{ Parts mem.BufferSlice }

// RawMessage holds the bytes of a received message until Free is called.
type RawMessage struct{ buf mem.Buffer }

// Bytes returns the message. The result is invalid after Free.
func (m *RawMessage) Bytes() []byte { return m.buf.ReadOnlyData() }

// Free releases the buffer. Then m can receive another message.
func (m *RawMessage) Free() {
	if m.buf != nil {
		m.buf.Free()
		m.buf = nil
	}
}

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case *EncodedMessage:
		return m.Parts, nil
	case proto.Message:
		if nocopy.IsWorthwhileFor(m) {
			return nocopy.Marshal(m)
		}
	}
	return c.CodecV2.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*RawMessage)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	if b.buf != nil {
		return errors.New("wire: receive into a message that was not freed")
	}
	b.buf = data.MaterializeToBuffer(mem.DefaultBufferPool())
	return nil
}
