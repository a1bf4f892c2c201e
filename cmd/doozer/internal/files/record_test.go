package files

import (
	"bufio"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

func TestPrintEvent(t *testing.T) {
	at := time.Date(2026, 1, 2, 4, 4, 5, 600, time.FixedZone("", 3600))
	file := client.File{Path: "/a b", Value: []byte("x\ny"), Rev: 7, Time: at, Author: "me", Message: "<why>"}
	tests := []struct {
		name, text, json string
		ev               client.Event
	}{
		{"set", "/a b 7 set 3\nx\ny\n",
			`{"path":"/a b","rev":7,"kind":"set","time":"2026-01-02T03:04:05.0000006Z","author":"me","message":"<why>","value":"x\ny"}` + "\n",
			client.Event{File: file}},
		{"empty", "/a 1 set 0\n\n",
			`{"path":"/a","rev":1,"kind":"set","time":"","author":"","message":"","value":""}` + "\n",
			client.Event{File: client.File{Path: "/a", Rev: 1}}},
		{"binary", "/a 1 set 2\n\xff\x00\n",
			`{"path":"/a","rev":1,"kind":"set","time":"","author":"","message":"","value_base64":"/wA="}` + "\n",
			client.Event{File: client.File{Path: "/a", Rev: 1, Value: []byte("\xff\x00")}}},
		{"del", "/a 2 del 0\n\n",
			`{"path":"/a","rev":2,"kind":"del","time":"","author":"","message":""}` + "\n",
			client.Event{File: client.File{Path: "/a", Rev: 2}, Del: true}},
	}
	for _, tt := range tests {
		for format, want := range map[cli.FormatFlag]string{cli.FormatText: tt.text, cli.FormatJSON: tt.json} {
			got := output.Written(t, func(out *bufio.Writer) error { return printEvent(out, format, tt.ev) })
			if got != want {
				t.Errorf("%s as %s: got %q, want %q", tt.name, format, got, want)
			}
		}
	}
}
