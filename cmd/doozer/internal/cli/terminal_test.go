package cli

import (
	"slices"
	"strings"
	"testing"
)

func TestTerminal(t *testing.T) {
	const (
		text = "ü€\t\\ \x1b[2J\r\a\x7f\u009b\x9b\xc2\n"
		want = "ü€\t" + `\ \x1b[2J\r\a\u007f\u009b\x9b\xc2` + "\n"
	)
	for size := 1; size <= len(text); size++ {
		var got strings.Builder
		w := &terminalWriter{w: &got}
		for part := range slices.Chunk([]byte(text), size) {
			w.Write(part)
		}
		if got.String() != want {
			t.Errorf("writes of %d bytes show %q, want %q", size, &got, want)
		}
	}
}
