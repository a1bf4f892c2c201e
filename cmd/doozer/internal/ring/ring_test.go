package ring

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

var program = clitest.Of(Register)

// Completion offers rings, then actions.
func TestCompleteRing(t *testing.T) {
	n := program.StartNode(t)
	for _, name := range []string{"cache", "classic", "shards"} {
		if inv := n.Do("", "ring", name, "new"); inv.Status != 0 {
			t.Fatal(inv.Stderr.String())
		}
	}
	tests := []struct {
		words []string
		want  string
	}{
		{[]string{""}, "cache\nclassic\nshards\n:4\n"},
		{[]string{"c"}, "cache\nclassic\n:4\n"},
		{[]string{"cache", "a"}, "add\naddr\n:4\n"},
		{[]string{"cache", "rm", ""}, ":4\n"},
	}
	for _, tt := range tests {
		got := n.Do("", append([]string{"__complete", "ring"}, tt.words...)...)
		if got.Stdout.String() != tt.want {
			t.Errorf("%v completes to %q, want %q", tt.words, got.Stdout.String(), tt.want)
		}
	}
}

func TestListNamesBrokenRings(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "ring"}.On(t, n)
		clitest.Step{Line: "ring good new", Stdout: ".*", Stderr: ".*"}.On(t, n)
		n.Write(t, "/ring/bad", "{")
		clitest.Step{Line: "ring", Stdout: `bad +rev 12 [^\n]*\ngood +rev 11 [^\n]*\n`, Stderr: `[^\n]*bad is broken: [^\n]*\n`}.On(t, n)
		clitest.Step{Line: "ring -o json", Stdout: `\{"name":"bad","rev":12,"error":".*"\}\n\{"name":"good","rev":11\}\n`, Stderr: ".*"}.On(t, n)
	})
}

// TestRingWords compares methods that assign words to servers. The first letters of
// the generated words are about as frequent as in English. Assignment by first
// letter is uneven; hashes and the ring are even. Adding a server moves most words
// with hashes, but only the new server's share with the ring.
func TestRingWords(t *testing.T) {
	n := program.StartNode(t)
	for _, line := range []string{"new", "add s1 a", "add s2 b", "add s3 c", "add s4 d"} {
		if inv := n.Do("", append([]string{"ring", "words"}, strings.Fields(line)...)...); inv.Status != 0 {
			t.Fatal(inv.Stderr.String())
		}
	}
	// Percentage of words that begin with each letter, roughly as in English.
	frequency := map[string]int{"a": 6, "b": 6, "c": 9, "d": 6, "e": 4, "f": 5, "g": 4, "h": 4, "i": 4, "j": 1, "k": 1, "l": 4, "m": 5,
		"n": 2, "o": 3, "p": 8, "r": 5, "s": 11, "t": 5, "u": 2, "v": 2, "w": 3}
	var words strings.Builder
	for letter, share := range frequency {
		for i := range share * 50 {
			fmt.Fprintf(&words, "%sword%d\n", letter, i)
		}
	}
	file := filepath.Join(t.TempDir(), "words")
	if err := os.WriteFile(file, []byte(words.String()), 0o666); err != nil {
		t.Fatal(err)
	}
	inv := n.Do("", "ring", "words", "stats", "--words", file, "-o", "json")
	var j wordsJSON
	if err := json.Unmarshal(inv.Stdout.Bytes(), &j); err != nil || j.Words != 5000 || len(j.Servers) != 4 || len(j.Methods) != 4 {
		t.Fatalf("%v: status %d, stdout %s, stderr %s", err, inv.Status, &inv.Stdout, &inv.Stderr)
	}
	for i, m := range j.Methods {
		for s, share := range m.Shares {
			if i > 0 && (share < 0.23 || share > 0.27) {
				t.Errorf("%s gives %s %.3f", m.Name, j.Servers[s], share)
			}
		}
		switch m.Name {
		case "first letter":
			if got := fmt.Sprintf("%.2f", m.Shares); got != "[0.36 0.23 0.29 0.12]" {
				t.Errorf("first letters give %s", got)
			}
		case "ring":
			if m.Moves < 0.17 || m.Moves > 0.23 {
				t.Errorf("adding a server moves %.3f with the ring", m.Moves)
			}
		default:
			if m.Moves < 0.75 {
				t.Errorf("adding a server moves %.3f with %s", m.Moves, m.Name)
			}
		}
	}
	// The same list, as saved by an editor on Windows, has the same result.
	clean := inv.Stdout.String()
	crlf := strings.ReplaceAll(words.String(), "\n", "\r\n")
	for name, text := range map[string]string{
		"CR LF": crlf, "mark": "\ufeff" + crlf, "UTF-16": clitest.EncodeUTF16(crlf, binary.LittleEndian, true),
		"CR": strings.ReplaceAll(crlf, "\n", ""), "spaces": strings.ReplaceAll(words.String(), "\n", " \n \n"),
	} {
		if inv := n.Do(text, "ring", "words", "stats", "--words", "-", "-o", "json"); inv.Stdout.String() != clean {
			t.Errorf("%s: %s%s, want %s", name, &inv.Stdout, &inv.Stderr, clean)
		}
	}
	if inv := n.Do("", "ring", "words", "add", "s5", "a:1\r"); inv.Status != cli.StatusUsage || !strings.Contains(inv.Stderr.String(), "CR LF") {
		t.Errorf("an address with a carriage return: status %d, stderr %q", inv.Status, &inv.Stderr)
	}
	inv = n.Do(strings.Repeat("x", 1<<17), "ring", "words", "stats", "--words", "-")
	if inv.Status != cli.StatusError || !strings.Contains(inv.Stderr.String(), "read the words") {
		t.Errorf("a line that is too long: status %d, stderr %q", inv.Status, &inv.Stderr)
	}
}

// TestRingPage runs the command lines of docs/ring.md in order. Each must succeed
// and print what the page shows, except for revs and output that depends on a word
// list.
func TestRingPage(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/ring.md")
	if err != nil {
		t.Fatal(err)
	}
	n := program.StartNode(t)
	run := func(line string) *clitest.Invocation {
		t.Helper()
		inv := n.Do("apple\nbanana\n", clitest.Words(t, strings.TrimPrefix(line, "doozer "))...)
		pageShowsStderr := inv.Stderr.Len() == 0 || strings.Contains(string(page), line+"\n"+inv.Stderr.String())
		if inv.Status != 0 || !pageShowsStderr {
			t.Errorf("%s: status %d, stderr %q", line, inv.Status, &inv.Stderr)
		}
		return inv
	}
	for _, line := range []string{"words new", "words add server1 a"} {
		run("doozer ring " + line)
	}
	blocks := strings.Split(string(page), "```")
	for i := 1; i < len(blocks); i += 2 {
		for _, text := range regexp.MustCompile(`(?m)^(\$ )?doozer ring .*\n([^$d\n].*\n)*`).FindAllString(blocks[i], -1) {
			line, want, _ := strings.Cut(text, "\n")
			line = strings.TrimPrefix(line, "$ ")
			got := run(strings.Replace(line, "/usr/share/dict/american-english", "-", 1)).Stdout.String()
			if strings.Contains(want, "owner") && got != want {
				t.Errorf("%s prints %q, but the page shows %q", line, got, want)
			}
		}
	}
}

// TestLostShard checks that the keys of a shard stay where down has sent them.
func TestLostShard(t *testing.T) {
	n := program.StartNode(t)
	who := []string{"ring", "db", "who", "--owners", "1"}
	for key := range 300 {
		who = append(who, fmt.Sprint(key))
	}
	owners := func() []string {
		return regexp.MustCompile(`owner +s\d`).FindAllString(n.Do("", who...).Stdout.String(), -1)
	}
	clitest.Step{Line: "ring db new --algo slots --copies 2 s1 h1:1 s2 h2:1 s3 h3:1 s4 h4:1"}.On(t, n)
	clitest.Step{Line: "ring db down s1"}.On(t, n)
	want := owners()
	const refusal = `.* serves slots of s1, which is down, .*'up s1' or 'rm s1'\n`
	for _, step := range []clitest.Step{
		{Line: "ring db weight s2 3", Status: cli.StatusError, Stderr: refusal},
		{Line: "ring db add s5 h5:1", Stderr: `.*take s5.*\n`},
		{Line: "ring db take s5", Status: cli.StatusError, Stderr: refusal},
		{Line: "ring db rm s1", Stderr: `.*no slot moves until.*\n`},
	} {
		step.On(t, n)
		if got := owners(); len(got) != 300 || !slices.Equal(got, want) {
			t.Fatalf("keys have moved by %s", step.Line)
		}
	}
	clitest.Step{Line: "ring db take s5"}.On(t, n)
}
