// Package nocopy (internal to doozer) encodes protobuf messages without copying their large
// values. A full node has no room for a copy for each of a hundred readers, and one response
// of the etcd port can have all values of the store.
package nocopy

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// largeValue is the size in bytes from which a reference is faster than a copy.
	largeValue = 32 << 10
	// largeMessage is the size in bytes from which memory matters more than speed.
	largeMessage = 4 << 20
	// minReferred is the size in bytes from which a value needs more memory than a reference.
	minReferred = 256
	// maxChunk is the size of the largest buffer for everything else.
	maxChunk = 64 << 10
)

// IsWorthwhile reports whether Marshal should encode a message of size bytes with that many values.
func IsWorthwhile(size, values int) bool {
	return size >= largeMessage || size/largeValue >= max(values, 1)
}

// IsWorthwhileFor is IsWorthwhile for m. It assumes a value in each element of a list.
func IsWorthwhileFor(m proto.Message) bool {
	size := proto.Size(m)
	return size >= largeValue && IsWorthwhile(size, countElements(m.ProtoReflect(), size/largeValue))
}

// countElements counts the elements of all lists of messages in m. It may stop beyond limit.
func countElements(m protoreflect.Message, limit int) (n int) {
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() != nil && field.IsList():
			n += v.List().Len()
			for i := 0; i < v.List().Len() && n <= limit; i++ {
				n += countElements(v.List().Get(i).Message(), limit-n)
			}
		case field.Message() != nil && !field.IsMap():
			n += countElements(v.Message(), limit-n)
		}
		return n <= limit
	})
	return n
}

// Marshal encodes m. The result refers to the values of m, which must never change. It need not
// be freed, and many messages may share it.
func Marshal(m proto.Message) (mem.BufferSlice, error) {
	e := encoder{chunk: min(2*minReferred+proto.Size(m)/minReferred, maxChunk)}
	err := e.message(m.ProtoReflect())
	e.cut()
	return e.parts, err
}

// encoder encodes one message.
type encoder struct {
	parts mem.BufferSlice
	buf   []byte // follows parts
	chunk int    // capacity of a new buf
}

// cachedSizes reuses the sizes that a call of proto.Size has stored in all nested messages.
var cachedSizes = proto.MarshalOptions{UseCachedSize: true}

// message appends the fields of m.
func (e *encoder) message(m protoreflect.Message) (err error) {
	rest := m.New() // the fields that are copied
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() != nil && field.IsList():
			for i := 0; i < v.List().Len() && err == nil; i++ {
				err = e.nested(field, v.List().Get(i).Message())
			}
		case field.Message() != nil && !field.IsMap():
			err = e.nested(field, v.Message())
		case field.Kind() == protoreflect.BytesKind && !field.IsList() && len(v.Bytes()) >= minReferred:
			e.length(field, len(v.Bytes()))
			e.cut()
			e.parts = append(e.parts, mem.SliceBuffer(v.Bytes()))
		default:
			rest.Set(field, v)
		}
		return err == nil
	})
	if err == nil {
		e.buf, err = proto.MarshalOptions{}.MarshalAppend(e.buf, rest.Interface())
	}
	return err
}

// nested appends m as a field.
func (e *encoder) nested(field protoreflect.FieldDescriptor, m protoreflect.Message) (err error) {
	if cap(e.buf)-len(e.buf) < 2*minReferred {
		e.cut()
		e.buf = make([]byte, 0, e.chunk)
	}
	size := cachedSizes.Size(m.Interface())
	e.length(field, size)
	if size >= minReferred {
		return e.message(m)
	}
	e.buf, err = cachedSizes.MarshalAppend(e.buf, m.Interface())
	return err
}

// length appends the tag and the length of a field of n bytes.
func (e *encoder) length(field protoreflect.FieldDescriptor, n int) {
	e.buf = protowire.AppendTag(e.buf, field.Number(), protowire.BytesType)
	e.buf = protowire.AppendVarint(e.buf, uint64(n))
}

// cut moves the content of buf to parts.
func (e *encoder) cut() {
	if n := len(e.buf); n > 0 {
		e.parts = append(e.parts, mem.SliceBuffer(e.buf[:n:n]))
		e.buf = e.buf[n:]
	}
}
