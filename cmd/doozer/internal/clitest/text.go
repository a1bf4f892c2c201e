package clitest

import (
	"encoding/binary"
	"os"
	"strings"
	"testing"
	"unicode/utf16"
)

// Words splits a line like a shell: at spaces outside of single and double quotes.
func Words(t *testing.T, line string) (words []string) {
	var word strings.Builder
	var quote rune
	in := false
	for _, r := range line + " " {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '\'' || r == '"':
			quote, in = r, true
		case r != ' ':
			word.WriteRune(r)
			in = true
		case in:
			words = append(words, word.String())
			word.Reset()
			in = false
		}
	}
	if quote != 0 {
		t.Fatalf("%s: missing closing quote", line)
	}
	return words
}

// EncodeUTF16 encodes text as an editor on Windows may save it.
func EncodeUTF16(text string, order binary.AppendByteOrder, mark bool) string {
	var b []byte
	if mark {
		b = order.AppendUint16(b, 0xfeff)
	}
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// FailingWriter is an io.Writer whose writes fail.
type FailingWriter struct{ Err error }

func (f FailingWriter) Write([]byte) (int, error) { return 0, f.Err }

// DrillDirs creates a working directory and a directory for temporary files for a
// test, and returns both.
func DrillDirs(t *testing.T) (dir, tmp string) {
	t.Helper()
	dir, tmp = t.TempDir(), t.TempDir()
	t.Chdir(dir)
	t.Setenv("TMPDIR", tmp)
	return dir, tmp
}

// Entries returns the names in a directory.
func Entries(t *testing.T, dir string) (names []string) {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		names = append(names, e.Name())
	}
	return names
}
