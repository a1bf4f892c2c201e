package lock

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

var program = clitest.Of(Register, files.Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// lockTTL leaves a second between the end of a command and the time at which
// another client can acquire its lock. On a busy machine, the command may be
// stopped up to a second late.
const lockTTL = 6 * time.Second

// startHolding waits until the commands that log to file.log have logged "begin" n
// times. If h is nil, it starts a holder. On a slow machine, a holder may lose the
// lock before its command logs anything. Then startHolding starts another one.
func startHolding(t *testing.T, file string, n int, h *clitest.Holder, start func() *clitest.Holder) *clitest.Holder {
	t.Helper()
	for {
		if h == nil {
			h = start()
		}
		text := ""
		for over := false; !over; <-time.After(5 * time.Millisecond) {
			over = h.HasExited()
			lines, _ := os.ReadFile(file + ".log")
			text = string(lines)
			if strings.Contains(text, "overlap") {
				t.Fatalf("two commands ran at the same time:\n%s", text)
			}
			if strings.Count(text, "begin ") >= n {
				return h
			}
		}
		if h.Cmd.ProcessState.ExitCode() != cli.StatusLost {
			t.Fatalf("the command did not start: %s\n%v", text, h)
		}
		h = nil
	}
}

// trials returns how often each fault is tested. All trials run concurrently, each
// with its own lock.
func trials() int {
	if need.AtLeast(need.Long) {
		return 100
	}
	return 4
}

// TestRealLockOverlap checks that the command of a holder and all its descendants
// are dead when the next command starts, whatever happens to the holder's doozer
// process.
func TestRealLockOverlap(t *testing.T) {
	t.Parallel()
	r := startRelay(t)
	c := clitest.StartReal(t, 1, "--advertise", r.lis.Addr().String())
	r.mu.Lock()
	r.target = c.Node("a").Addr()
	r.mu.Unlock()
	for _, name := range []string{"stop", "kill", "cut"} {
		for batch := 0; batch < trials(); batch += 10 {
			overlapBatch(t, r, c.URI(), name, batch, min(batch+10, trials()))
		}
	}
}

// overlapBatch runs several trials of one fault concurrently.
func overlapBatch(t *testing.T, r *relay, target, name string, from, to int) {
	fault := map[string]func(*clitest.Holder){
		"stop": func(h *clitest.Holder) { h.Signal(syscall.SIGSTOP) },
		"kill": func(h *clitest.Holder) { h.Signal(syscall.SIGKILL) },
		"cut":  func(*clitest.Holder) { r.set(false) },
	}[name]
	how := []string{"", "deaf", "fork"}
	var wg, waiting, overtaken sync.WaitGroup
	waiting.Add(to - from)
	overtaken.Add(to - from)
	for i := from; i < to; i++ {
		file := filepath.Join(t.TempDir(), "file")
		wg.Go(func() {
			// A failed trial must not block the others.
			waitingDone, overtakenDone := sync.OnceFunc(waiting.Done), sync.OnceFunc(overtaken.Done)
			defer waitingDone()
			defer overtakenDone()
			lock := fmt.Sprintf("%s/%d", name, i)
			args := []string{"lock", "--ttl", lockTTL.String(), lock}
			// Only holders that will be partitioned use the relay.
			first := startHolding(t, file, 1, nil, func() *clitest.Holder { return clitest.StartHolder(t, r.lis.Addr().String(), file, how[i%3], args...) })
			another := func() *clitest.Holder { return clitest.StartHolder(t, target, file, "", args...) }
			second := another()
			awaitWaiter(t, target, lock, file, second)
			waitingDone()
			waiting.Wait()
			fault(first)
			second = startHolding(t, file, 2, second, another)
			overtakenDone()
			overtaken.Wait()
			first.Signal(syscall.SIGCONT)
			r.set(true)
			if status := first.Status(t); name != "kill" && status != cli.StatusLost {
				t.Errorf("%s: status %d, stderr %q", lock, status, &first.Stderr)
			}
			second.Signal(syscall.SIGTERM)
			if status := second.Status(t); status != 7 && status != cli.StatusLost {
				t.Errorf("%s: next holder: status %d, stderr %q", lock, status, &second.Stderr)
			}
			clitest.AwaitLog(t, file, "begin", 2)
		})
	}
	wg.Wait()
}

// awaitWaiter waits until a client is in the queue of a lock. On a slow machine,
// the first holder may already have lost the lock, so that the client holds it.
func awaitWaiter(t *testing.T, target, lock, file string, h *clitest.Holder) {
	t.Helper()
	state, ok := testbed.Poll(2*clitest.Patience, func() (bool, string) {
		inv := program.Do(target, "", "locks", lock)
		text, _ := os.ReadFile(file + ".log")
		return strings.Contains(inv.Stdout.String(), " waiting ") || strings.Count(string(text), "begin ") > 1, inv.Stdout.String() + inv.Stderr.String()
	})
	if !ok {
		t.Fatalf("%s: no client waits: %s%s", lock, state, h)
	}
}

// TestRealLockTakeOver checks that when a holder dies, a waiting client on the same
// host acquires the lock immediately, whatever the TTL is.
func TestRealLockTakeOver(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	for i, how := range []string{"", "fork", ""} {
		file := filepath.Join(t.TempDir(), "file")
		name := fmt.Sprint("x", i)
		first := clitest.StartHolder(t, c.URI(), file, how, "lock", "--ttl", "10m", name)
		clitest.AwaitLog(t, file, "begin", 1, first)
		second := clitest.StartHolder(t, c.URI(), file, "", "lock", "--ttl", "10m", name)
		awaitWaiter(t, c.URI(), name, file, second)
		began := time.Now()
		first.Signal(syscall.SIGKILL)
		clitest.AwaitLog(t, file, "begin", 2, second)
		t.Logf("new holder after %v", time.Since(began))
		second.Signal(syscall.SIGTERM)
		if status := second.Status(t); status != 7 {
			t.Errorf("status %d, stderr %q", status, &second.Stderr)
		}
	}
}

// TestRealLockGuardKilled checks that a command does not outlive its guard.
func TestRealLockGuardKilled(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	first := clitest.StartHolder(t, c.URI(), file, "deaf", "lock", "--ttl", "10m", "x")
	clitest.AwaitLog(t, file, "begin", 1, first)
	guard := childOf(t, first.Cmd.Process.Pid)
	syscall.Kill(guard, syscall.SIGKILL)
	if status := first.Status(t); status != cli.StatusError || !strings.Contains(first.Stderr.String(), "guard") {
		t.Errorf("status %d, stderr %q", status, &first.Stderr)
	}
	third := clitest.StartHolder(t, c.URI(), file+"3", "", "lock", "--ttl", "10m", "x")
	clitest.AwaitLog(t, file+"3", "begin", 1, third)
	third.Signal(syscall.SIGTERM)
	if third.Status(t) != 7 {
		t.Error(third.Stderr.String())
	}
}

// TestRealLockSessionDeleted checks that a holder whose session was deleted by an
// operator reports that cause, and not an unreachable store.
func TestRealLockSessionDeleted(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	h := clitest.StartHolder(t, c.URI(), file, "", "lock", "--ttl", lockTTL.String(), "x")
	clitest.AwaitLog(t, file, "begin", 1, h)
	session := strings.TrimSpace(program.Do(c.URI(), "", "find", "/session/*").Stdout.String())
	if inv := program.Do(c.URI(), "", "del", session); inv.Status != 0 {
		t.Fatalf("del %q: %s", session, &inv.Stderr)
	}
	want := "lost while env ran: session lost: its file was deleted\n"
	if status := h.Status(t); status != cli.StatusLost || !strings.HasSuffix(h.Stderr.String(), want) {
		t.Errorf("status %d, stderr %q, want %q", status, &h.Stderr, want)
	}
}

// childOf returns the only child of a process.
func childOf(t *testing.T, pid int) (child int) {
	t.Helper()
	lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, list := range lists {
		if text, err := os.ReadFile(list); err == nil && len(text) > 0 {
			fmt.Sscan(string(text), &child)
		}
	}
	if child == 0 {
		t.Fatal("the process has no child:", lists)
	}
	return child
}

// TestRealLock checks the environment of a command under a lock, and the exit
// statuses.
func TestRealLock(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	run := func(stdin string, args ...string) *clitest.Invocation {
		inv := &clitest.Invocation{}
		if slices.Contains(args, "--") {
			args = slices.Insert(slices.Clone(args), 1, "--ttl", "10m") // longer than any delay on a slow machine
		}
		cmd := clitest.Command(t, append([]string{"-a", c.URI(), "--timeout", clitest.Patience.String()}, args...)...)
		cmd.Stdin = strings.NewReader(stdin)
		cmd.Stdout = &inv.Stdout
		cmd.Stderr = &inv.Stderr
		cmd.Run()
		inv.Status = cmd.ProcessState.ExitCode()
		return inv
	}
	tests := []struct {
		args   []string
		status int
		stdout string // substring
		stderr string // substring
	}{
		{[]string{"lock", "x", "--", "sh", "-c", "cat; echo $DOOZER_LOCK_NAME $DOOZER_LOCK_TOKEN; exit 3"}, 3, "inputx ", ""},
		{[]string{"lock", "x", "--", "sh", "-c", "kill -9 $$"}, 137, "", ""},
		{[]string{"lock", "x", "-o", "json", "--", "true"}, 0, "", `"event":"ended","lost":false,"name":"x","status":0`},
		{[]string{"lock", "x", "--", "no-such-command"}, 127, "", "not found"},
		{[]string{"lock", "x", "--", "/"}, 126, "", "directory"},
		{[]string{"lock", "a/e", "--", "true"}, 64, "", "bad name"},
		{[]string{"lock", "x", "true"}, 64, "", "after '--'"},
		{[]string{"lock", "x"}, 64, "", "missing"},
		{[]string{"lock", "--keep", "kept"}, 0, "\n", ""},
		{[]string{"lock", "-w", "0", "kept", "--", "true"}, 75, "", "another client holds the lock"},
		{[]string{"lock", "-w", "50ms", "kept", "--", "true"}, 75, "", "not acquired"},
		{[]string{"lock", "-n", "3", "kept", "--", "true"}, 2, "", "used in another way"},
		{[]string{"elect", "kept", "--", "true"}, 2, "", "used in another way"},
		{[]string{"locks", "kept"}, 0, "doozer lock", ""},
		{[]string{"locks", "none"}, 0, "", ""},
		{[]string{"locks", "-o", "json"}, 0, `"state":"held"`, ""},
		{[]string{"lock", "--break", "1", "kept"}, 3, "", "no queue entry has fencing token 1"},
		{[]string{"lock", "-a", "127.0.0.1:1", "--timeout", "300ms", "x", "--", "true"}, 69, "", "127.0.0.1:1"},
		{[]string{"elect", "y", "--value", "v", "--", "sh", "-c", "exit 4"}, 4, "", ""},
	}
	for _, tt := range tests {
		inv := run("input", tt.args...)
		if inv.Status != tt.status || !strings.Contains(inv.Stdout.String(), tt.stdout) || !strings.Contains(inv.Stderr.String(), tt.stderr) {
			t.Errorf("%v: status %d, stdout %q, stderr %q", tt.args, inv.Status, &inv.Stdout, &inv.Stderr)
		}
	}
	token := strings.Fields(run("", "locks", "kept", "-o", "json").Stdout.String())
	if len(token) == 0 {
		t.Fatal("the kept lock is gone")
	}
	_, rest, _ := strings.Cut(token[0], `"token":`)
	number, _, _ := strings.Cut(rest, ",")
	if inv := run("", "lock", "--break", number, "kept"); inv.Status != 0 {
		t.Errorf("break: status %d, stderr %q", inv.Status, &inv.Stderr)
	}
	if inv := run("", "lock", "-w", "0", "kept", "--", "true"); inv.Status != 0 {
		t.Errorf("after break: status %d, stderr %q", inv.Status, &inv.Stderr)
	}
	if left := run("", "find", "/lock/**").Stdout.String(); strings.Contains(left, "/e/") {
		t.Error("remaining:", left)
	}
}

// A wait that is shorter than the TTL of a dead holder is enough to get its lock.
func TestRealShortWait(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	db, err := client.Open(t.Context(), c.URI())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	const id = "0123456789abcdef0123456789abcdef" // a program on another machine
	_, err = db.Txn(t.Context(), client.Txn{Do: []client.Op{
		client.SetOp(session.PathOf(id), []byte(`{"v":1,"ttl_ms":1000}`)),
		client.SetOp("/lock/x/e/"+id+"-1", []byte(`{"v":1}`)),
		client.SetOp("/lock/y/e/"+id+"-2", []byte(`{"v":1}`)),
	}})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(session.MinTTL) // its heartbeat is overdue
	for _, args := range [][]string{{"lock", "x"}, {"elect", "y"}} {
		args = append(args, "-a", c.URI(), "--timeout", clitest.Patience.String(), "--ttl", "10m", "--wait", "500ms", "--", "true")
		if out, err := clitest.Command(t, args...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", args[0], err, out)
		}
	}
}

// relay forwards connections to a node until a test cuts them. While they are cut,
// data is held back, and new connections get no response.
type relay struct {
	lis    net.Listener
	mu     sync.Mutex
	target string
	cut    chan struct{} // closed while data is forwarded
	wg     sync.WaitGroup
}

func startRelay(t *testing.T) *relay {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{lis: lis, cut: make(chan struct{})}
	close(r.cut)
	r.wg.Go(r.accept)
	t.Cleanup(func() {
		lis.Close()
		r.set(true)
	})
	return r
}

func (r *relay) set(open bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.cut:
		if !open {
			r.cut = make(chan struct{})
		}
	default:
		if open {
			close(r.cut)
		}
	}
}

func (r *relay) open() { r.mu.Lock(); c := r.cut; r.mu.Unlock(); <-c }

func (r *relay) accept() {
	for {
		in, err := r.lis.Accept()
		if err != nil {
			return
		}
		go func() {
			defer in.Close()
			r.open()
			r.mu.Lock()
			target := r.target
			r.mu.Unlock()
			out, err := net.Dial("tcp", target)
			if err != nil {
				return
			}
			defer out.Close()
			go r.copy(in, out)
			r.copy(out, in)
		}()
	}
}

func (r *relay) copy(to, from net.Conn) {
	defer to.Close()
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		r.open()
		if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
			return
		}
	}
}
