package gate

import (
	"slices"
	"testing"
)

// TestFrames checks that the payload does not depend on how the bytes are split.
func TestFrames(t *testing.T) {
	const headers, ping = 1, 6
	all := []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	want := 0
	for _, f := range []struct{ kind, size int }{{headers, 30}, {frameData, 70_000}, {frameData, 0}, {ping, 8}, {frameData, 1}} {
		all = append(all, byte(f.size>>16), byte(f.size>>8), byte(f.size), byte(f.kind), 0, 0, 0, 0, 1)
		all = append(all, make([]byte, f.size)...)
		if f.kind == frameData {
			want += f.size
		}
	}
	for _, size := range []int{1, 2, 7, 9, 25, 4096, len(all)} {
		f := frames{skip: prefaceBytes}
		got := 0
		for part := range slices.Chunk(all, size) {
			got += f.payload(part)
		}
		if got != want {
			t.Errorf("in parts of %d bytes: %d, want %d", size, got, want)
		}
	}
}
