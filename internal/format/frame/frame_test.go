package frame

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// EachField agrees with protowire on all tags of one and two bytes.
func TestEachFieldTags(t *testing.T) {
	for tag := range uint64(1 << 14) {
		b := append(protowire.AppendVarint(nil, tag), 0)
		want, _, n := protowire.ConsumeField(b)
		var got protowire.Number
		err := EachField(b, func(f Field) error {
			got = f.Num
			return nil
		})
		if got != want || (err != nil) != (n < 0) {
			t.Fatalf("% x: got field %d and error %v, want %d and %v", b, got, err, want, protowire.ParseError(n))
		}
	}
}
