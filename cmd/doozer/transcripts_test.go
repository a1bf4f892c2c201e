package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/sys/memnet"
)

var update = flag.Bool("update", false, "write the output of the commands to testdata/*.txt")

// TestVerbs runs the transcripts in testdata, each against a new node. A
// transcript consists of commands and their results, separated by empty lines:
//
//	# a comment
//	$ COMMAND LINE         words as in a shell, without variables
//	< a line of stdin      can be repeated
//	<< "stdin\x00"         or all of stdin as a Go string
//	expected stdout; \c at the end means that there is no newline
//	! expected stderr
//	[64]                   the exit status, unless it is 0
//
// ADDR stands for the address of the node. The first write has rev 11. Time is
// simulated, and advances with timeouts and with the command "sleep 1s".
func TestVerbs(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			program.OnNode(t, func(t *testing.T, n *clitest.Node) {
				want, err := os.ReadFile(file)
				if err != nil {
					t.Fatal(err)
				}
				got := play(t, n, string(want))
				if *update {
					if err := os.WriteFile(file, []byte(got), 0o666); err != nil {
						t.Fatal(err)
					}
				} else if got != string(want) {
					t.Errorf("%s differs at %s", file, firstDifference(got, string(want)))
				}
			})
		})
	}
}

// play runs the commands of a transcript, and returns the transcript with the
// actual results.
func play(t *testing.T, n *clitest.Node, transcript string) string {
	var out, head, stdin strings.Builder
	line := ""
	finish := func() {
		if line != "" {
			out.WriteString(head.String() + mask(strings.ReplaceAll(outcome(t, n, line, stdin.String()), n.Addr, "ADDR")) + "\n")
			head.Reset()
			stdin.Reset()
			line = ""
		}
	}
	for l := range strings.Lines(transcript) {
		switch {
		case strings.HasPrefix(l, "# "):
			finish()
		case strings.HasPrefix(l, "$ "):
			finish()
			line = strings.TrimSpace(l[2:])
		case strings.HasPrefix(l, "<< "):
			s, err := strconv.Unquote(strings.TrimSpace(l[3:]))
			if err != nil {
				t.Fatalf("%s: %v", l, err)
			}
			stdin.WriteString(s)
		case strings.HasPrefix(l, "< "):
			stdin.WriteString(l[2:])
		default:
			continue
		}
		head.WriteString(l)
	}
	finish()
	return strings.TrimRight(out.String(), "\n") + "\n"
}

// masks hide what differs from run to run.
var masks = []struct {
	find *regexp.Regexp
	with string
}{
	{regexp.MustCompile(regexp.QuoteMeta(memnet.Host) + `\d+:\d+`), "CLIENT"},
	{regexp.MustCompile(`\b[0-9a-f]{32}\b`), "CLUSTER"},
	{regexp.MustCompile(`(hash"?: *"?)[0-9a-f]{16}`), "${1}HASH"},
	{regexp.MustCompile(`("(?:db_size|log_size|disk_free|\w+_index)":)\d+`), "${1}N"},
	{regexp.MustCompile(`"files":\d+,"watchers"`), `"files":N,"watchers"`},
	{regexp.MustCompile(` +DB +LOG `), "  DB  LOG "},
	{regexp.MustCompile(`( +[0-9.]+ .iB){2} `), "  SIZE  SIZE "},
	{regexp.MustCompile(`(?m)^([^!\n].*[ "])?/ctl/.*\n`), ""}, // the files of the cluster itself
}

func mask(text string) string {
	for _, m := range masks {
		text = m.find.ReplaceAllString(text, m.with)
	}
	return text
}

// outcome runs one command line and formats its result.
func outcome(t *testing.T, n *clitest.Node, line, stdin string) string {
	args := clitest.Words(t, strings.ReplaceAll(line, "ADDR", n.Addr))
	if args[0] == "sleep" {
		d, err := time.ParseDuration(args[1])
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(d)
		return ""
	}
	if args[0] != "doozer" {
		t.Fatalf("%q is not doozer", args[0])
	}
	var stdout, stderr bytes.Buffer
	env := []string{"DOOZER_URI=" + n.Addr, "PATH=" + os.Getenv("PATH")}
	status := n.Run(context.Background(), args[1:], env, strings.NewReader(stdin), &stdout, &stderr)
	text := stdout.String()
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\\c\n"
	}
	for l := range strings.Lines(stderr.String()) {
		text += "! " + l
	}
	if status != 0 {
		text += fmt.Sprintf("[%d]\n", status)
	}
	return text
}

func firstDifference(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range max(len(g), len(w)) {
		gl, wl := "(end)", "(end)"
		if i < len(g) {
			gl = g[i]
		}
		if i < len(w) {
			wl = w[i]
		}
		if gl != wl {
			return fmt.Sprintf("line %d:\n got %q\nwant %q", i+1, gl, wl)
		}
	}
	return "nowhere"
}
