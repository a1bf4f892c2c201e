package wire

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/format/frame"
	"github.com/doozer-store/doozer/store"
)

// elementBytes is the memory of a nested message or a list element, with the part of a command
// that it becomes.
const elementBytes = 192

var errTooManyElements = fmt.Errorf("%w; a transaction can have at most %d conditions and as many operations", frame.ErrTooMany, store.MaxTxnParts)

// Measure returns the bytes of memory that b needs when it is decoded into a message like m. It
// returns an error if b is malformed, or has more parts than any valid request.
func Measure(b []byte, m proto.Message) (int, error) {
	var n frame.Elements
	err := n.Add(b, m)
	if err == frame.ErrTooMany {
		err = errTooManyElements
	}
	return len(b) + int(n)*elementBytes, err
}

// Unmarshal decodes a request. It discards unknown fields, which would stay in memory for as
// long as a watch.
func Unmarshal(b []byte, m proto.Message) error {
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(b, m)
}
