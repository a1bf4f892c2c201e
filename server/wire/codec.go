package wire

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// codec is grpc's protobuf codec with shortcuts for two types on busy streams:
//
//   - Encoded is a message that is already encoded. Do encodes its responses
//     directly from the store's events, and all watches that send an event share
//     the encoded bytes.
//   - RawDoRequest is a received DoRequest that stays encoded. Its requests are
//     decoded one at a time, so a message with millions of empty requests needs no
//     more memory than its own bytes.
//
// grpc's codec handles all other messages.
type codec struct{ encoding.CodecV2 }

func NewCodec() codec { return codec{encoding.GetCodecV2(grpcproto.Name)} }

// Encoded is an encoded protobuf message. grpc frees the buffers after writing or
// dropping the message.
type Encoded struct{ Parts mem.BufferSlice }

// RawDoRequest holds the bytes of a received DoRequest until Free is called.
type RawDoRequest struct{ buf mem.Buffer }

// Bytes returns the message. The result is invalid after Free.
func (b *RawDoRequest) Bytes() []byte { return b.buf.ReadOnlyData() }

// Free releases the buffer. Then b can receive another message.
func (b *RawDoRequest) Free() {
	if b.buf != nil {
		b.buf.Free()
		b.buf = nil
	}
}

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if e, ok := v.(*Encoded); ok {
		return e.Parts, nil
	}
	return c.CodecV2.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*RawDoRequest)
	if !ok {
		if _, ok := v.(*doozerpb.TxnRequest); ok {
			if err := countTxn(data.Materialize()); err != nil {
				return err
			}
		}
		return c.CodecV2.Unmarshal(data, v)
	}
	if b.buf != nil {
		return fmt.Errorf("wire: receive into a DoRequest that was not freed")
	}
	b.buf = data.MaterializeToBuffer(mem.DefaultBufferPool())
	return nil
}
