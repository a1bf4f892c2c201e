package cli

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/doozer-store/doozer/internal/testutil/output"
)

func TestTable(t *testing.T) {
	got := output.Written(t, func(out *bufio.Writer) error {
		tab := NewTable(out, ">ID", "NAME", "WHY")
		tab.Add("1", "é", "")
		tab.Add("100", "long name", "x")
		tab.Add("2", "space ", "")
		tab.Add("3", "", " ")
		return tab.Flush()
	})
	want := " ID  NAME       WHY\n  1  é\n100  long name  x\n  2  space \n  3              \n"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// A table longer than tableRows is written block by block, without losing rows.
func TestTableBlocks(t *testing.T) {
	rows := 2*tableRows + 1
	got := output.Written(t, func(out *bufio.Writer) error {
		tab := NewTable(out, ">", "")
		for i := range rows {
			if err := tab.Add(strings.Repeat("x", i%7), "y"); err != nil {
				return err
			}
			if len(tab.rows) >= tableRows {
				t.Fatalf("%d rows are buffered", len(tab.rows))
			}
		}
		return tab.Flush()
	})
	if n := strings.Count(got, "y\n"); n != rows {
		t.Errorf("%d rows, want %d", n, rows)
	}
}

func TestPlain(t *testing.T) {
	tests := []struct{ in, want string }{
		{"", ""},
		{"it's \"fine\" \\ é 日本", "it's \"fine\" \\ é 日本"},
		{"two\nlines", `two\nlines`},
		{"\x1b[31mred \"x\"", `\x1b[31mred "x"`},
		{"bad \xff", `bad \xff`},
		{"right\u202eleft", `right\u202eleft`},
	}
	for _, tt := range tests {
		if got := Escape(tt.in); got != tt.want {
			t.Errorf("Plain(%q) = %q, want %q", tt.in, got, tt.want)
		}
	}
}

func TestSize(t *testing.T) {
	tests := []struct {
		n    int64
		want string
	}{
		{0, "0 B"}, {1023, "1023 B"}, {1024, "1.0 KiB"}, {64 << 20, "64.0 MiB"},
		{1<<20 - 1, "1.0 MiB"}, {1<<30 - 1, "1.0 GiB"}, {5 << 40, "5.0 TiB"},
	}
	for _, tt := range tests {
		if got := Size(tt.n); got != tt.want {
			t.Errorf("Size(%d) = %q, want %q", tt.n, got, tt.want)
		}
	}
}

func TestSpan(t *testing.T) {
	tests := []struct {
		d    time.Duration
		want string
	}{
		{0, "0.0s"}, {5200 * time.Millisecond, "5.2s"}, {time.Minute, "1m0s"}, {3*time.Hour + 400*time.Millisecond, "3h0m0s"},
	}
	for _, tt := range tests {
		if got := DurationText(tt.d); got != tt.want {
			t.Errorf("Span(%v) = %q, want %q", tt.d, got, tt.want)
		}
	}
}

// FuzzValueJSON checks that any value survives encoding to JSON and back.
func FuzzValueJSON(f *testing.F) {
	for _, seed := range []string{"", "x", "\xff", "\u2028<&>", "\x00", "\ufffd"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		line, err := json.Marshal(NewValueJSON(value))
		if err != nil {
			t.Fatal(err)
		}
		var back ValueJSON
		if err := json.Unmarshal(line, &back); err != nil {
			t.Fatal(err)
		}
		var got []byte
		if back.Value != nil {
			got = []byte(*back.Value)
		} else if got, err = base64.StdEncoding.DecodeString(*back.Base64); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, value) || (back.Value != nil) != utf8.Valid(value) {
			t.Fatalf("%q came back as %q from %s", value, got, line)
		}
	})
}

func TestIsTerminal(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	for name, r := range map[string]io.Reader{"null": null, "buffer": &bytes.Buffer{}} {
		if IsTerminal(r) {
			t.Errorf("%s is a terminal", name)
		}
	}
}
