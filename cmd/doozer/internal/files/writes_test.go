package files

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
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
		for i := 0; i < len(every); i += need.Size(5, 1) {
			values = append(values, every[i:i+1])
		}
		for i, v := range values {
			path := fmt.Sprintf("/v/%d", i)
			line := "set " + path
			if len(v) == 0 {
				line += " ''"
			}
			clitest.Step{Line: line, Stdin: string(v), Stdout: `\d+\n`}.On(t, n)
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
		clitest.Step{Line: "set /big", Stdin: strings.Repeat("x", 1<<20+1), Status: 2, Stderr: `doozer: set /big: too large: .*\n`}.On(t, n)
		clitest.Step{Line: "set /big", Stdin: strings.Repeat("x", cli.MaxInput+1), Status: 2, Stderr: `doozer: set /big: .*1\.0 MiB.*\n`}.On(t, n)
		if after := revOf(t, n); after != before {
			t.Errorf("rev %d, was %d", after, before)
		}
		w := n.Start(t, "watch", "/v/1", "--snapshot")
		w.Expect(t, fmt.Sprintf("/v/1 %d set 256\n%s\n", before-len(values)+2, every))
		w.End(t)
	})
}

// TestWrongInput checks that any invalid input causes a single line that names
// the problem, and changes nothing.
func TestWrongInput(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "set /d/f x"}.On(t, n)
		before := revOf(t, n)
		for _, path := range []string{"", "a", "/a/", "//", "/a//b", "/.", "/a/..", "/a*", "/a?b", "/a[b]", "/a{b}", `/a\b`,
			"/a\x00b", "/a\nb", "/\x7f", "/\xff", "/" + strings.Repeat("x", 256), strings.Repeat("/x", 2049)} {
			for _, args := range [][]string{{"get", path}, {"set", path, "x"}, {"del", path}, {"stat", path}} {
				if args[0] == "stat" && strings.HasSuffix(path, "/") {
					continue // it takes a directory
				}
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
		for _, s := range []clitest.Step{
			{Line: "set /d x", Status: 2}, {Line: "set /d/f/g x", Status: 2}, {Line: "del /d", Status: 2}, {Line: "del /ctl/cluster/id", Status: 2},
			{Line: "txn", Stdin: strings.Repeat("set /t x\n", 2), Status: 2},
			{Line: "txn", Stdin: "set /t/1 x\nset /t x\n", Status: 2},
			{Line: "txn", Stdin: manySets(1 << 16), Status: 2}, {Line: "txn --json", Stdin: "{", Status: 64}, {Line: "txn", Stdin: "set64 /t =\n", Status: 64},
			{Line: "txn /no/such/file", Status: 2}, {Line: "set /a x y", Status: 64}, {Line: "get", Status: 64}, {Line: "get /a --rev -1", Status: 64},
			{Line: "get /a -o xml", Status: 64}, {Line: "set /a x --if-rev 1 --if-missing", Status: 64}, {Line: "nop x", Status: 64},
			{Line: "get /a --timeout 1", Status: 64},
			{Line: "-a :1 get /a", Status: 64},
			{Line: "-a host:http get /a", Status: 64},
			{Line: "-a doozer: get /a", Status: 64},
			{Line: "-a 127.0.0.1:99999 get /a", Status: 64},
			{Line: "-a 127.0.0.1:1 get /a", Status: 2},
			{Line: "-a no.such.host.invalid:1 get /a --timeout 2s", Status: 2},
		} {
			s.On(t, n)
		}
		if after := revOf(t, n); after != before {
			t.Errorf("rev %d, was %d", after, before)
		}
		file := t.TempDir() + "/txn"
		if err := os.WriteFile(file, []byte(manySets(1000)), 0o666); err != nil {
			t.Fatal(err)
		}
		clitest.Step{Line: "txn " + file, Stdout: fmt.Sprintln(before + 1)}.On(t, n)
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

func TestTxnFile(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		file := filepath.Join(t.TempDir(), "script")
		if err := os.WriteFile(file, []byte("set /a x\n"), 0o666); err != nil {
			t.Fatal(err)
		}
		for i, inv := range []*clitest.Invocation{n.Do("", "txn", file), n.Do("set /b y", "txn", "-")} {
			if want := strconv.Itoa(i+11) + "\n"; inv.Status != cli.StatusDone || inv.Stdout.String() != want {
				t.Errorf("%d: status %d, stdout %q, stderr %q", i, inv.Status, &inv.Stdout, &inv.Stderr)
			}
		}
	})
}

// If a node rejects a request, doozer prints one line to stderr and nothing to
// stdout.
func TestRefusals(t *testing.T) {
	tests := []struct {
		err    *doozerpb.Error
		status int
		want   string
	}{
		{&doozerpb.Error{Code: doozerpb.Code_INTERNAL, Message: "a bug"}, cli.StatusError, "; check the result before you retry"},
		{&doozerpb.Error{Code: doozerpb.Code_TOO_LARGE, Message: "over 1 MiB"}, cli.StatusError, "over 1 MiB"},
		{&doozerpb.Error{Code: doozerpb.Code_REV_MISMATCH, Path: "/a"}, cli.StatusCondition, "the condition failed: there is no file"},
	}
	for _, tt := range tests {
		program.OnNode(t, func(t *testing.T, n *clitest.Node) {
			n.Intercept(func(message any) {
				if res, ok := message.(*doozerpb.Response); ok && res.GetSet() != nil {
					res.Result = &doozerpb.Response_Error{Error: tt.err}
				}
			})
			inv := n.Do("", "set", "/a", "x")
			text := inv.Stderr.String()
			if inv.Status != tt.status || !strings.HasPrefix(text, "doozer: set /a: ") || !strings.Contains(text, tt.want) ||
				strings.Count(text, "\n") != 1 || inv.Stdout.Len() > 0 {
				t.Errorf("%v: status %d, stderr %q", tt.err.Code, inv.Status, text)
			}
		})
	}
}

// If other clients keep changing the file, touch reports a failed condition.
func TestTouchRaces(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Intercept(func(message any) {
			if req, ok := message.(*doozerpb.Request); ok && (req.GetSet() != nil || req.GetTxn() != nil) {
				if _, err := n.DB.Set(t.Context(), "/a", nil); err != nil {
					t.Error(err)
				}
			}
		})
		inv := n.Do("", "touch", "/a")
		want := "doozer: touch /a: gave up after 16 attempts, because other clients keep changing the file: revision mismatch\n"
		if inv.Status != cli.StatusCondition || inv.Stderr.String() != want {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	})
}

// set does not wait for a value from a terminal.
func TestSetFromTerminal(t *testing.T) {
	need.Linux(t, "a /dev/ptmx that is a terminal before its other end is open")
	tty, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		need.Skip(t, err.Error())
	}
	defer tty.Close()
	var stdout, stderr bytes.Buffer
	status := program.Run(t.Context(), []string{"set", "/a"}, nil, tty, &stdout, &stderr)
	if status != cli.StatusUsage || !strings.HasPrefix(stderr.String(), "doozer: set /a: missing VALUE") {
		t.Errorf("status %d, stderr %q", status, &stderr)
	}
}

// Input that is too large for the store is rejected before it is sent.
func TestInputBound(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		inv := n.Do(strings.Repeat("x", cli.MaxInput+1), "set", "/a")
		if inv.Status != cli.StatusError || !strings.Contains(inv.Stderr.String(), "1.0 MiB") {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
		if got := n.Do("", "rev"); got.Stdout.String() != "10\n" {
			t.Errorf("rev %q", &got.Stdout)
		}
	})
}

// If a write succeeds but its rev can't be printed, the error reports the write.
func TestMadeButNotPrinted(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for i, verb := range [][]string{{"add", "/a", "x"}, {"set", "/a", "y", "-o", "json"}, {"touch", "/a"}, {"del", "/a"}} {
			var stderr bytes.Buffer
			status := n.Run(t.Context(), append([]string{"-a", n.Addr}, verb...), nil, nil, clitest.FailingWriter{Err: syscall.ENOSPC}, &stderr)
			want := fmt.Sprintf("doozer: %s /a: the change was made, at rev %d, but the result can't be printed: no space left on device\n", verb[0], i+11)
			if status != cli.StatusError || stderr.String() != want {
				t.Errorf("%v: status %d, stderr %q, want %q", verb, status, &stderr, want)
			}
		}
	})
}
