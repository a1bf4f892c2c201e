package wholefile

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"
)

// failingFile is a file whose reads fail if they include the byte at an offset.
type failingFile struct {
	*strings.Reader
	at  int64
	err error
}

func (f failingFile) ReadAt(p []byte, off int64) (int, error) {
	if off <= f.at && f.at < off+int64(len(p)) {
		return 0, f.err
	}
	return f.Reader.ReadAt(p, off)
}

func TestSalvager(t *testing.T) {
	content := strings.Repeat("x", 3*sectorSize+10)
	for _, start := range []int{0, sectorSize, 3 * sectorSize} {
		s := &Salvager{File: failingFile{strings.NewReader(content), int64(start + 5), syscall.EIO}}
		got := make([]byte, len(content))
		_, err := s.ReadAt(got, 0)
		want := []byte(content)
		copy(want[start:], bytes.Repeat([]byte{0xff}, sectorSize))
		if err != nil || !bytes.Equal(got, want) || s.BadSectors != 1 {
			t.Errorf("a bad sector at %d: read %q, %v, and counted %d", start, got, err, s.BadSectors)
		}
	}
}

func TestSalvagerReturnsOtherErrors(t *testing.T) {
	s := &Salvager{File: failingFile{strings.NewReader("x"), 0, syscall.EBADF}}
	if _, err := s.ReadAt(make([]byte, 1), 0); !errors.Is(err, syscall.EBADF) {
		t.Errorf("got %v", err)
	}
}
