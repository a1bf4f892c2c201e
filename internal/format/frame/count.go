package frame

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// MaxElements is the most nested messages and list elements that a node decodes at once. The
	// largest transaction has three quarters of them, because a condition counts twice.
	MaxElements = 1 << 18
	// MaxDepth is the deepest nesting of messages. A nested transaction of etcd takes two
	// levels, and etcd accepts 128 of those.
	MaxDepth = 300
)

// Errors of Elements.Add.
var (
	ErrTooMany = fmt.Errorf("the message has more than %d parts", MaxElements)
	ErrTooDeep = fmt.Errorf("the message is nested more than %d levels deep", MaxDepth)
)

// Elements counts nested messages and list elements before they are decoded. An empty message
// has two bytes when it is encoded, and about a hundred in memory.
type Elements int

// Add counts the elements of b, the encoding of a message like m. It returns an error if b is
// malformed, or exceeds a limit.
func (n *Elements) Add(b []byte, m proto.Message) error {
	return n.add(b, m.ProtoReflect().Descriptor(), 0)
}

func (n *Elements) add(b []byte, message protoreflect.MessageDescriptor, depth int) error {
	if depth > MaxDepth {
		return ErrTooDeep
	}
	fields := message.Fields()
	return EachField(b, func(f Field) error {
		field := fields.ByNumber(f.Num)
		switch {
		case field == nil:
			return nil
		case field.IsList() && f.IsBytes && isNumber(field.Kind()):
			*n += countVarints(f.Bytes)
		case field.IsList() || field.Message() != nil:
			*n++
		}
		if *n > MaxElements {
			return ErrTooMany
		}
		if field.Message() == nil {
			return nil
		}
		return n.add(f.Bytes, field.Message(), depth+1)
	})
}

// isNumber reports whether a list of this kind can be packed into one field.
func isNumber(k protoreflect.Kind) bool {
	return k != protoreflect.MessageKind && k != protoreflect.BytesKind && k != protoreflect.StringKind
}

// countVarints returns the number of varints in b. Only the last byte of each is below 0x80.
func countVarints(b []byte) (n Elements) {
	for _, c := range b {
		if c < 0x80 {
			n++
		}
	}
	return n
}
