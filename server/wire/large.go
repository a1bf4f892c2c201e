package wire

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A response of the etcd port can have all values of the store, and the node has no room for a
// copy of them. So the encoding of a large message refers to its values.

const (
	// largeMessage is the size in bytes from which a message is encoded that way. Copying is
	// faster for a smaller one.
	largeMessage = 4 << 20
	// minReferred is the size in bytes from which a value needs more memory than a reference.
	minReferred = 256
	// chunkBytes is the size of the buffers for everything else.
	chunkBytes = 64 << 10
)

// largeEncoder encodes one large message.
type largeEncoder struct {
	parts mem.BufferSlice
	buf   []byte // follows parts
}

// cachedSizes reuses the sizes that a call of proto.Size has stored in all nested messages.
var cachedSizes = proto.MarshalOptions{UseCachedSize: true}

// encodeLarge encodes m. The caller has called proto.Size(m).
func encodeLarge(m proto.Message) (mem.BufferSlice, error) {
	var e largeEncoder
	err := e.message(m.ProtoReflect())
	e.cut()
	return e.parts, err
}

// message appends the fields of m.
func (e *largeEncoder) message(m protoreflect.Message) (err error) {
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
			e.buf = AppendLen(e.buf, field.Number(), len(v.Bytes()))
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
func (e *largeEncoder) nested(field protoreflect.FieldDescriptor, m protoreflect.Message) (err error) {
	if cap(e.buf)-len(e.buf) < 4*minReferred {
		e.cut()
		e.buf = make([]byte, 0, chunkBytes)
	}
	size := cachedSizes.Size(m.Interface())
	e.buf = AppendLen(e.buf, field.Number(), size)
	if size >= minReferred {
		return e.message(m)
	}
	e.buf, err = cachedSizes.MarshalAppend(e.buf, m.Interface())
	return err
}

// cut moves the content of buf to parts.
func (e *largeEncoder) cut() {
	if n := len(e.buf); n > 0 {
		e.parts = append(e.parts, mem.SliceBuffer(e.buf[:n:n]))
		e.buf = e.buf[n:]
	}
}
