package server

import (
	"google.golang.org/grpc/mem"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/nocopy"
	"github.com/doozer-store/doozer/server/wire"
)

// outMessage is a DoResponse under construction. It leaves hardly any garbage, for which a node
// with a full store has no memory: it refers to large values, and copies the rest into buffers of
// grpc's pool.
type outMessage struct {
	parts          mem.BufferSlice // whole responses
	buf            *[]byte         // more responses, or nil
	size           int             // of parts and buf
	copied         int             // the part of size that is in buffers of the pool
	previousCopied int             // the field copied of the previous message; predicts this one
	requests       int             // number of responses in the message
	requestBytes   int             // size of their requests, for release
	goingAway      bool            // whether to set going_away
}

const (
	// minOutBuffer is the size of the smallest buffer.
	minOutBuffer = 4 << 10
	// responseFraming bounds the bytes of a response that its EncodedSize omits.
	responseFraming = 48
)

// add adds res, whose EncodedSize is size.
func (o *outMessage) add(res *wire.Response, size int) {
	o.requests++
	o.requestBytes += res.Size
	if large := withLargeValues(res, size); large != nil {
		// Can't fail, because all strings were checked for valid UTF-8 when received.
		parts, _ := nocopy.Marshal(&doozerpb.DoResponse{Responses: []*doozerpb.Response{large}})
		o.parts = append(o.parts, parts...)
		o.size += parts.Len()
		return
	}
	if need := size + responseFraming; o.buf == nil || cap(*o.buf)-len(*o.buf) < need {
		o.closeBuffer()
		o.buf = mem.DefaultBufferPool().Get(max(minOutBuffer, need, o.previousCopied, o.copied))
		*o.buf = (*o.buf)[:0]
	}
	before := len(*o.buf)
	*o.buf = wire.AppendResponse(*o.buf, res)
	o.size += len(*o.buf) - before
	o.copied += len(*o.buf) - before
}

// withLargeValues returns res as a message if its values are too large to copy, and nil otherwise.
func withLargeValues(res *wire.Response, size int) *doozerpb.Response {
	switch {
	case res.Err != nil:
	case res.Event != nil && nocopy.IsWorthwhile(size, 1):
		get := &doozerpb.GetResponse{File: wire.FileOf(res.Event, true)}
		return &doozerpb.Response{Tag: res.Tag, Result: &doozerpb.Response_Get{Get: get}}
	case res.Page != nil && nocopy.IsWorthwhile(size, len(res.Page.Entries)):
		return &doozerpb.Response{Tag: res.Tag, Result: &doozerpb.Response_List{List: res.Page.Message()}}
	}
	return nil
}

// closeBuffer moves buf to parts.
func (o *outMessage) closeBuffer() {
	if o.buf != nil {
		o.parts = append(o.parts, mem.NewBuffer(o.buf, mem.DefaultBufferPool()))
		o.buf = nil
	}
}

// finish returns head and the responses. The result owns the buffers of o.
func (o *outMessage) finish(head []byte) mem.BufferSlice {
	o.closeBuffer()
	return append(mem.BufferSlice{mem.SliceBuffer(head)}, o.parts...)
}

// finishCopy is like finish, but appends the responses to head, and frees the buffers of o.
func (o *outMessage) finishCopy(head []byte) mem.BufferSlice {
	for _, part := range o.parts {
		head = append(head, part.ReadOnlyData()...)
	}
	o.parts.Free()
	if o.buf != nil {
		head = append(head, *o.buf...)
		mem.DefaultBufferPool().Put(o.buf)
	}
	return mem.BufferSlice{mem.SliceBuffer(head)}
}
