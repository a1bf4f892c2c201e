package output

import (
	"bufio"
	"bytes"
	"testing"
)

// Written returns what fn writes.
func Written(t *testing.T, fn func(*bufio.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	out := bufio.NewWriter(&b)
	if err := fn(out); err != nil {
		t.Fatal(err)
	}
	if err := out.Flush(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}
