package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

// TestValues checks that any value, including empty and very large ones, is
// returned unchanged, whether it was written from an argument, stdin or a
// transaction.
func TestValues(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		every := make([]byte, 256)
		for i := range every {
			every[i] = byte(i)
		}
		values := [][]byte{nil, every, bytes.Repeat(every, 4096), []byte("\n"), []byte("\r\n\x00"), []byte("\ufeff\u2028")}
		for i := range every {
			values = append(values, every[i:i+1])
		}
		for i, v := range values {
			path := fmt.Sprintf("/v/%d", i)
			step{line: "set " + path, stdin: string(v), stdout: `\d+\n`}.on(t, n)
			if inv := n.Do("", "get", path); inv.Status != 0 || !bytes.Equal(inv.Stdout.Bytes(), v) {
				t.Fatalf("%s: status %d, %.100q came back as %.100q, stderr %q", path, inv.Status, v, inv.Stdout.Bytes(), &inv.Stderr)
			}
			var j cli.ValueJSON
			inv := n.Do("", "get", path, "-o", "json")
			if err := json.Unmarshal(inv.Stdout.Bytes(), &j); err != nil || (j.Value == nil) == (j.Base64 == nil) {
				t.Fatalf("%s: %v, %.100q", path, err, &inv.Stdout)
			}
		}
		// A value over the limit of the node is rejected with an error, and nothing is
		// changed.
		before := revOf(t, n)
		step{line: "set /big", stdin: strings.Repeat("x", 1<<20+1), status: 2, stderr: `doozer: set /big: too large: .*\n`}.on(t, n)
		step{line: "set /big", stdin: strings.Repeat("x", cli.MaxInput+1), status: 2, stderr: `doozer: set /big: .*8\.0 MiB.*\n`}.on(t, n)
		if after := revOf(t, n); after != before {
			t.Errorf("rev %d, was %d", after, before)
		}
		w := n.Start(t, "watch", "/v/1", "--snapshot")
		w.Expect(t, fmt.Sprintf("/v/1 %d set 256\n%s\n", before-len(values)+2, every))
		w.End(t)
	})
}

// TestHistory checks that earlier values can be read at their rev, until the
// history drops them.
func TestHistory(t *testing.T) {
	short := doozertest.Options{Configure: func(c *boot.Config) { c.History = 20 }}
	program.OnCluster(t, short, func(t *testing.T, n *clitest.Node) {
		base := revOf(t, n)
		never := n.Start(t, "get", "/h/0", "--rev", fmt.Sprint(base+100), "--timeout", "30s") // checked at the end
		for i := range 5 {
			step{line: fmt.Sprintf("set /h/%d v%d", i%2, i)}.on(t, n)
		}
		for _, s := range []step{
			{line: fmt.Sprintf("get /h/0 --rev %d", base+1), stdout: "v0"}, {line: fmt.Sprintf("get /h/0 --rev %d", base+4), stdout: "v2"},
			{line: fmt.Sprintf("get /h/0 --rev %d", base), status: 3}, {line: fmt.Sprintf("ls /h --rev %d", base+1), stdout: "0\n"},
			{line: fmt.Sprintf("find /h/* --values --rev %d", base+2), stdout: fmt.Sprintf("/h/0 %d set 2\nv0\n/h/1 %d set 2\nv1\n", base+1, base+2)},
			{line: fmt.Sprintf("stat /h/1 --rev %d -o json", base+2), stdout: fmt.Sprintf(`.*"rev":%d,.*`, base+2)},
			{line: fmt.Sprintf("log /h/0 --from %d --to %d", base+2, base+3), stdout: fmt.Sprintf(`%d .*/h/0  2\n`, base+3)},
			{line: "log /h/* -n 1", stdout: fmt.Sprintf(`%d .*/h/0  2\n`, base+5)},
		} {
			s.on(t, n)
		}
		// A read waits for a rev in the future.
		later := n.Start(t, "get", "/h/f", "--rev", fmt.Sprint(base+6))
		step{line: "set /h/f there"}.on(t, n)
		later.Expect(t, "there")
		for range 30 {
			step{line: "touch /h/x"}.on(t, n)
		}
		for _, s := range []step{
			{line: fmt.Sprintf("get /h/0 --rev %d", base+1), status: 2, stderr: `doozer: get /h/0: rev is older than the history: the oldest is \d+; 'doozer log' shows the history that is kept\n`},
			{line: "wait /h/0 --from 1", status: 2, stderr: `doozer: wait /h/0: rev is older than the history.*\n`},
			{line: "log /h/0 --from 1", status: 2, stderr: `doozer: log /h/0: rev is older than the history.*\n`},
		} {
			s.on(t, n)
		}
		w := n.Start(t, "watch", "/h/0", "--from", "1")
		w.Expect(t, fmt.Sprintf("/h/0 %d set 2\nv4\n", base+5))
		w.End(t)
		if told := w.Stderr.String(); !regexp.MustCompile(`^doozer: watch /h/0: the history no longer has revs 1 to \d+; .*\n$`).MatchString(told) {
			t.Errorf("watch from a rev before the history: stderr %q", told)
		}
		if status := <-never.Status; status != cli.StatusError || !strings.HasSuffix(never.Stderr.String(), "; --timeout is 30s\n") {
			t.Errorf("rev that is never reached: status %d, %s", status, never.Stderr)
		}
	})
}

// TestWatchers checks that a watch prints the changes of all clients as they
// happen.
func TestWatchers(t *testing.T) {
	n := program.StartNode(t)
	base := revOf(t, n)
	step{line: "set /w/a old"}.on(t, n)
	snapshot := n.Start(t, "watch", "/w/*", "--snapshot")
	snapshot.Expect(t, fmt.Sprintf("/w/a %d set 3\nold\n", base+1))
	next := n.Start(t, "wait", "/w/b", "--from", fmt.Sprint(base+2))
	child := n.Start(t, "watch", "/w/*", "--from", fmt.Sprint(base+2), "--exec", "--", "sh", "-c",
		`echo "$DOOZER_PATH $DOOZER_REV $DOOZER_KIND $(cat)"`)
	step{line: "txn", stdin: "set /w/b x\ndel /w/a\nset /other x\n"}.on(t, n)
	changes := fmt.Sprintf("/w/b %d set 1\nx\n/w/a %d del 0\n\n", base+2, base+2)
	snapshot.Expect(t, changes)
	snapshot.End(t)
	next.Expect(t, fmt.Sprintf("/w/b %d set 1\nx\n", base+2))
	child.Expect(t, fmt.Sprintf("/w/b %d set x\n/w/a %d del \n", base+2, base+2))
	child.End(t)
}

// TestWrongInput checks that any invalid input causes a single line that names
// the problem, and changes nothing.
func TestWrongInput(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		step{line: "set /d/f x"}.on(t, n)
		before := revOf(t, n)
		for _, path := range []string{"", "a", "/a/", "//", "/a//b", "/.", "/a/..", "/a*", "/a?b", "/a[b]", "/a{b}", `/a\b`,
			"/a\x00b", "/a\nb", "/\x7f", "/\xff", "/" + strings.Repeat("x", 256), strings.Repeat("/x", 2049)} {
			for _, args := range [][]string{{"get", path}, {"set", path, "x"}, {"del", path}, {"stat", path}} {
				inv := n.Do("", args...)
				if inv.Status != cli.StatusError || inv.Stdout.Len() > 0 || strings.Count(inv.Stderr.String(), "\n") != 1 ||
					!strings.Contains(inv.Stderr.String(), "bad path") && !(path == "/a/" || path == "//") {
					t.Errorf("%.50q: status %d, stderr %.300q", args, inv.Status, &inv.Stderr)
				}
			}
		}
		for _, glob := range []string{"", "a", "/a[b]", "/a//b", "/a\x00", "/\xff", "/" + strings.Repeat("x", 256)} {
			for _, args := range [][]string{{"find", glob}, {"watch", glob}, {"wait", glob}, {"log", glob}} {
				inv := n.Do("", args...)
				if inv.Status != cli.StatusError || inv.Stdout.Len() > 0 || strings.Count(inv.Stderr.String(), "\n") != 1 ||
					!strings.Contains(inv.Stderr.String(), "bad glob") && !strings.Contains(inv.Stderr.String(), "bad path") {
					t.Errorf("%.50q: status %d, stderr %.300q", args, inv.Status, &inv.Stderr)
				}
			}
		}
		for _, s := range []step{
			{line: "set /d x", status: 2}, {line: "set /d/f/g x", status: 2}, {line: "del /d", status: 2}, {line: "del /ctl/cluster/id", status: 2},
			{line: "txn", stdin: strings.Repeat("set /t x\n", 2), status: 2},
			{line: "txn", stdin: "set /t/1 x\nset /t x\n", status: 2},
			{line: "txn", stdin: manySets(129), status: 2}, {line: "txn --json", stdin: "{", status: 64}, {line: "txn", stdin: "set64 /t =\n", status: 64},
			{line: "txn /no/such/file", status: 2}, {line: "set /a x y", status: 64}, {line: "get", status: 64}, {line: "get /a --rev -1", status: 64},
			{line: "get /a -o xml", status: 64}, {line: "set /a x --if-rev 1 --if-missing", status: 64}, {line: "nop x", status: 64},
			{line: "get /a --timeout 1", status: 64}, {line: "-a :1 get /a", status: 64}, {line: "-a host:http get /a", status: 64}, {line: "-a doozer: get /a", status: 64},
			{line: "-a 127.0.0.1:99999 get /a", status: 64}, {line: "-a 127.0.0.1:1 get /a", status: 2}, {line: "-a no.such.host.invalid:1 get /a --timeout 2s", status: 2},
		} {
			s.on(t, n)
		}
		if after := revOf(t, n); after != before {
			t.Errorf("rev %d, was %d", after, before)
		}
		file := t.TempDir() + "/txn"
		if err := os.WriteFile(file, []byte(manySets(128)), 0o666); err != nil {
			t.Fatal(err)
		}
		step{line: "txn " + file, stdout: fmt.Sprintln(before + 1)}.on(t, n)
	})
}

// manySets returns a transaction with n sets.
func manySets(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "set /many/%d x\n", i)
	}
	return b.String()
}

// revOf returns the current rev of the store.
func revOf(t *testing.T, n *clitest.Node) int {
	t.Helper()
	rev, err := n.DB.Rev(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return int(rev)
}
