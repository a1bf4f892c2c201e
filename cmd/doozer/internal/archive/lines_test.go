package archive

import (
	"strings"
	"testing"
)

func TestCompressedDump(t *testing.T) {
	if _, err := newEntries(strings.NewReader("\x1f\x8b\x08")); err == nil || !strings.Contains(err.Error(), "gunzip") {
		t.Errorf("compressed dump: %v", err)
	}
}
