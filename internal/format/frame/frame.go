// Package frame reads protobuf messages without generated code: the messages of a Do stream,
// for clients and nodes, and the size of any message that a node receives.
package frame

import "google.golang.org/protobuf/encoding/protowire"

// FirstVerb is the field number of the first operation in Request.op and Response.result.
const FirstVerb = 3

// Verbs has the names of the operations, in the order of their field numbers.
var Verbs = [...]string{"get", "set", "del", "txn", "stat", "list", "rev", "self", "nop", "register", "status", "await"}

// maxShortNumber is the highest field number whose tag has one byte.
const maxShortNumber = 15

// Field is a field of a protobuf message.
type Field struct {
	Num     protowire.Number
	IsBytes bool   // the field is length-delimited; otherwise it is a varint
	Varint  uint64 // 0 if IsBytes
	Bytes   []byte // part of the message; nil unless IsBytes
}

// EachField calls fn for each varint and length-delimited field of the message b. It skips
// other types, like unknown fields.
func EachField(b []byte, fn func(Field) error) error {
	for len(b) > 0 {
		// Nearly all tags have one byte. Decoding them here saves two calls for each field.
		num, typ := protowire.DecodeTag(uint64(b[0]))
		n := 1
		if num < protowire.MinValidNumber || num > maxShortNumber {
			num, typ, n = protowire.ConsumeTag(b)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		f := Field{Num: num, IsBytes: typ == protowire.BytesType}
		switch typ {
		case protowire.VarintType:
			f.Varint, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			f.Bytes, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(num, typ, b)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		if f.IsBytes || typ == protowire.VarintType {
			if err := fn(f); err != nil {
				return err
			}
		}
	}
	return nil
}
