package archive

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestCompressedDump(t *testing.T) {
	if _, err := newEntries(strings.NewReader("\x1f\x8b\x08")); err == nil || !strings.Contains(err.Error(), "gunzip") {
		t.Errorf("compressed dump: %v", err)
	}
}

// endless reads as an infinite sequence of one byte.
type endless byte

func (e endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(e)
	}
	return len(p), nil
}

// A line without an end is rejected. The limit applies to each object, not to the dump.
func TestOverlongLine(t *testing.T) {
	longest := `{"path":"/a","value":"` + strings.Repeat(`\u0000`, 1<<20) + "\"}\n"
	list, err := newEntries(io.MultiReader(strings.NewReader(longest+longest+`{"path":"/b","value":"`), endless('x')))
	for err == nil {
		_, err = list.next()
	}
	if !errors.Is(err, errTooLong) || !strings.HasPrefix(err.Error(), "line 3:") {
		t.Error(err)
	}
}
