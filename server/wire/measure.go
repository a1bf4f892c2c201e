package wire

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/doozer-store/doozer/internal/frame"
)

// An empty message has two bytes when it is encoded, and about a hundred in memory. So the size
// of a request says little about the memory that it needs. Measure counts before Unmarshal
// allocates.

const (
	// maxElements is the maximum number of nested messages and list elements in a request. The
	// largest transaction has three quarters of them: a condition counts twice.
	maxElements = 1 << 18
	// elementBytes is the memory of an element, with the part of a command that it becomes.
	elementBytes = 192
	// MaxDepth is the maximum nesting of messages. A nested transaction of etcd takes two
	// levels, and etcd accepts 128 of those.
	MaxDepth = 300
)

var (
	errTooManyElements = fmt.Errorf("the request has more than %d parts; a transaction can have at most 65535 conditions and as many operations", maxElements)
	errTooDeep         = fmt.Errorf("the request is nested more than %d levels deep", MaxDepth)
)

// Measure returns the bytes of memory that b needs when it is decoded into a message like m. It
// returns an error if b is malformed, or has more parts than any valid request.
func Measure(b []byte, m proto.Message) (int, error) {
	elements := 0
	err := countElements(b, m.ProtoReflect().Descriptor(), 0, &elements)
	return len(b) + elements*elementBytes, err
}

// countElements adds the elements of b, an encoded message, to n.
func countElements(b []byte, message protoreflect.MessageDescriptor, depth int, n *int) error {
	if depth > MaxDepth {
		return errTooDeep
	}
	fields := message.Fields()
	return frame.EachField(b, func(f frame.Field) error {
		field := fields.ByNumber(f.Num)
		switch {
		case field == nil: // Unmarshal discards it
			return nil
		case field.IsPacked() && f.IsBytes:
			*n += countVarints(f.Bytes)
		case field.IsList() || field.Message() != nil:
			*n++
		}
		if *n > maxElements {
			return errTooManyElements
		}
		if field.Message() == nil {
			return nil
		}
		return countElements(f.Bytes, field.Message(), depth+1, n)
	})
}

// countVarints returns the number of varints in b. Only the last byte of each is below 0x80.
func countVarints(b []byte) (n int) {
	for _, c := range b {
		if c < 0x80 {
			n++
		}
	}
	return n
}

// Unmarshal decodes a request. It discards unknown fields, which would stay in memory for as
// long as a watch.
func Unmarshal(b []byte, m proto.Message) error {
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(b, m)
}
