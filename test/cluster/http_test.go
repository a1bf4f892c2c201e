package cluster_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// command is a command in a document, with its output.
type command struct{ line, output string }

// commands returns the commands in the code blocks of a document. They are the
// lines that begin with "$ ".
func commands(t *testing.T, file string) (list []command) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	fenced, in := false, false // in: the block names no language
	for line := range strings.Lines(string(text)) {
		begins, shown := strings.CutPrefix(line, "$ ")
		switch {
		case strings.HasPrefix(line, "```"):
			fenced = !fenced
			in = fenced && line == "```\n"
			list = append(list, command{}) // the next lines are not output of an earlier command
		case in && shown:
			list = append(list, command{line: begins})
		case in && len(list) > 0:
			list[len(list)-1].output += line
		}
	}
	return slices.DeleteFunc(list, func(c command) bool { return c.line == "" })
}

// variableParts matches the parts of the output that differ each time. The point in
// an event id remains.
var variableParts = regexp.MustCompile(`"(time|author)":"[^"]+"|(id: \d+\.)\d{6}\b`)

// TestHTTPDocument runs all commands of docs/http.md in one shell, with a new node,
// and compares the output. It stops a command that runs forever (curl -N) after the
// output in the document.
func TestHTTPDocument(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	need.Program(t, "curl")
	need.Program(t, "jq")
	c := start(t, testbed.Options{Nodes: 1})
	n := c.Nodes()[0]
	shell := exec.Command("bash")
	shell.Dir = t.TempDir()
	shell.Stderr = os.Stderr
	// This makes curl print the same as on a terminal.
	if err := os.WriteFile(shell.Dir+"/.curlrc", []byte("no-progress-meter\n"), 0o666); err != nil {
		t.Fatal(err)
	}
	shell.Env = append(os.Environ(), "CURL_HOME="+shell.Dir)
	in, err := shell.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	pipe, err := shell.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		in.Close()
		shell.Wait()
	}()
	out := bufio.NewReader(pipe)
	list := commands(t, "../../docs/http.md")
	if len(list) < 18 {
		t.Fatalf("the document has %d commands", len(list))
	}
	for _, x := range list {
		line := strings.ReplaceAll(strings.TrimSpace(x.line), "127.0.0.1:8000", n.WebAddr())
		want := variableParts.ReplaceAllString(strings.TrimRight(x.output, "\n"), "$1$2")
		want = strings.ReplaceAll(want, `["doozer",`, `["`+n.Name+`",`)
		var got bytes.Buffer
		if strings.Contains(line, "curl -N") {
			fmt.Fprintf(in, "%s &\n", line)
			for range strings.Count(want, "\n") + 1 {
				s, err := out.ReadString('\n')
				if err != nil {
					t.Fatal(err)
				}
				got.WriteString(s)
			}
			fmt.Fprintln(in, "kill $!; wait $! 2>/dev/null")
		}
		fmt.Fprintf(in, "%s; echo; echo END\n", map[bool]string{true: ":", false: line}[got.Len() > 0])
		for !bytes.HasSuffix(got.Bytes(), []byte("\nEND\n")) {
			s, err := out.ReadString('\n')
			if err != nil {
				t.Fatalf("%s: %v; output so far: %s", line, err, &got)
			}
			got.WriteString(s)
		}
		text := strings.ReplaceAll(strings.TrimSuffix(got.String(), "END\n"), "\r", "")
		text = variableParts.ReplaceAllString(strings.TrimRight(text, "\n"), "$1$2")
		if text != want {
			t.Errorf("%s\nprints %s\nwant   %s", line, text, want)
		}
	}
}

// TestHTTPWatchOverKilledNode reads server-sent events while other clients write.
// The node that serves the watch is killed repeatedly. The reader then continues at
// another node with the last event ID, as browsers do. It must receive each change
// once and in order.
func TestHTTPWatchOverKilledNode(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	const writes, perKill = 300, 100
	revs := make(chan int64, writes) // changes that the watch has received
	ctx := within(t, 4*testbed.RecoverLimit)
	first := make(chan struct{})
	streams := 0
	go func() {
		defer close(revs)
		id := ""
		received := 0
		for at := 0; received < writes && ctx.Err() == nil; at++ {
			req, _ := http.NewRequestWithContext(ctx, "GET", "http://"+c.Nodes()[at%3].WebAddr()+"/v1/watch?glob=/w/*", nil)
			if id != "" {
				req.Header.Set("Last-Event-ID", id)
			}
			r, err := http.DefaultClient.Do(req)
			if err != nil {
				continue // try the next node
			}
			streams++
			for lines := bufio.NewScanner(r.Body); lines.Scan(); {
				name, value, _ := strings.Cut(lines.Text(), ": ")
				if name == "id" {
					if id == "" {
						close(first)
					}
					id = value
				}
				var data struct{ Changes []struct{ Rev int64 } }
				if name == "data" && json.Unmarshal([]byte(value), &data) == nil {
					for _, x := range data.Changes {
						revs <- x.Rev
						received++
					}
				}
				if received == writes {
					break
				}
			}
			r.Body.Close()
		}
	}()
	<-first
	var written []int64
	cl := c.Client()
	for i := range writes {
		if i%perKill == perKill/2 {
			n := c.Nodes()[i/perKill] // the node that currently serves the watch
			n.Kill()
			written = append(written, mustSet(t, cl, fmt.Sprintf("/w/%d", i%7), "x"))
			n.Restart()
			continue
		}
		written = append(written, mustSet(t, cl, fmt.Sprintf("/w/%d", i%7), "x"))
	}
	var got []int64
	for rev := range revs {
		got = append(got, rev)
	}
	if streams < 4 {
		t.Errorf("the watch had only %d streams, although its node was killed three times", streams)
	}
	if !slices.Equal(got, written) {
		t.Errorf("written  %v\nreceived %v", written, got)
	}
}

// TestHTTPTagOfAnotherNode updates a file at each node in turn, with the ETag that
// the previous node has just returned. The next node may not know that rev yet.
func TestHTTPTagOfAnotherNode(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	c := start(t, testbed.Options{})
	ctx := within(t, 2*testbed.RecoverLimit)
	tag := "*"
	mustSet(t, c.Client(), "/x", "")
	for i := range 300 {
		req, _ := http.NewRequestWithContext(ctx, "PUT", "http://"+c.Nodes()[i%3].WebAddr()+"/v1/files/x", strings.NewReader("x"))
		req.Header.Set("If-Match", tag)
		r, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		if r.StatusCode != http.StatusOK {
			t.Fatalf("write %d with the tag %s: %s", i, tag, r.Status)
		}
		tag = r.Header.Get("ETag")
	}
}

// TestHTTPStatusOfMembers checks that the status of every node shows the progress
// of all members, which a follower has to request from the leader. If the leader
// does not respond, the follower must report soon that the progress is unknown.
func TestHTTPStatusOfMembers(t *testing.T) {
	need.Tier(t, need.All)
	c := start(t, testbed.Options{})
	leader := c.Leader()
	last := mustSet(t, c.Client(), "/x", "1")
	type member struct {
		Name     string
		Match    uint64
		SilentMs uint64 `json:"silent_ms"`
	}
	type status struct {
		Rev       int64
		LastIndex uint64 `json:"last_index"`
		Members   []member
	}
	ask := func(n *testbed.Node) (s status, body string) {
		r, err := (&http.Client{Timeout: testbed.RecoverLimit}).Get("http://" + n.WebAddr() + "/v1/status")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		if err == nil {
			err = json.Unmarshal(text, &s)
		}
		if err != nil || r.StatusCode != http.StatusOK {
			t.Fatal(r.Status, string(text), err)
		}
		return s, string(text)
	}
	for _, n := range c.Nodes() {
		testbed.Eventually(t, testbed.RecoverLimit, n.Name+" reports that all members are up to date", func() (bool, string) {
			s, body := ask(n)
			all := s.Rev >= last && len(s.Members) == 3
			for _, m := range s.Members {
				all = all && m.Match == s.LastIndex
			}
			return all, body
		})
	}
	follower, third := c.Others(leader)[0], c.Others(leader)[1]
	third.Pause()
	testbed.Eventually(t, testbed.RecoverLimit, "a follower reports a silent node", func() (bool, string) {
		s, body := ask(follower)
		i := slices.IndexFunc(s.Members, func(m member) bool { return m.Name == third.Name })
		return s.Members[i].SilentMs > 1000, body
	})
	leader.Pause() // no other node can become leader, so the follower keeps asking this one for a while
	began := time.Now()
	s, body := ask(follower)
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the response took %v", took)
	}
	if len(s.Members) != 3 {
		t.Error(body)
	}
	testbed.Eventually(t, testbed.RecoverLimit, "the progress is unknown without a leader", func() (bool, string) {
		s, body := ask(follower)
		return !slices.ContainsFunc(s.Members, func(m member) bool { return m.Match != 0 }), body
	})
	third.Resume()
	leader.Resume()
}
