package bulk

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestCompressedDump(t *testing.T) {
	if _, err := newDumpReader(strings.NewReader("\x1f\x8b\x08")); err == nil || !strings.Contains(err.Error(), "gunzip") {
		t.Errorf("compressed dump: %v", err)
	}
}

// endlessReader reads as an infinite sequence of one byte.
type endlessReader byte

func (e endlessReader) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(e)
	}
	return len(p), nil
}

// A line without an end is rejected. The limit applies to each object, not to the dump.
func TestOverlongLine(t *testing.T) {
	longest := `{"path":"/a","value":"` + strings.Repeat(`\u0000`, 1<<20) + "\"}\n"
	dump, err := newDumpReader(io.MultiReader(strings.NewReader(longest+longest+`{"path":"/b","value":"`), endlessReader('x')))
	for err == nil {
		_, err = dump.next()
	}
	if !errors.Is(err, errTooLong) || !strings.HasPrefix(err.Error(), "line 3:") {
		t.Error(err)
	}
}

func TestJoinedDumps(t *testing.T) {
	const refused = -1
	for form, want := range map[string]int{
		"[F]\n[F,F]": 3, "[F] F": 2, "F\n [F]": 2, "[][][F]\n": 1,
		"[F] x": refused, "[F]]": refused, "[F],[F]": refused, "[F,": refused, "[F][": refused, "[[F]]": refused,
	} {
		dump, err := newDumpReader(strings.NewReader(strings.ReplaceAll(form, "F", `{"path":"/a","value":""}`)))
		got := 0
		for err == nil {
			_, err = dump.next()
			if err == nil {
				got++
			}
		}
		if err != io.EOF {
			got = refused
		}
		if got != want {
			t.Errorf("%q: read %d files, then %v; want %d", form, got, err, want)
		}
	}
}
