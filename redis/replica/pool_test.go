package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// patience bounds every wait. Only a test that hangs exceeds it.
const patience = time.Minute

// fakeRedis is a server at which a test answers each command by hand.
type fakeRedis struct {
	t        *testing.T
	addr     string
	requests chan request
}

// request is a command that a fakeRedis has received, with its connection.
type request struct {
	net.Conn
	command string
}

func (r request) reply(raw string) { io.WriteString(r, raw+"\r\n") }

func startFakeRedis(t *testing.T) *fakeRedis { return startFakeRedisAt(t, "tcp", "127.0.0.1:0") }

func startFakeRedisAt(t *testing.T, network, addr string) *fakeRedis {
	lis, err := net.Listen(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeRedis{t: t, addr: lis.Addr().String(), requests: make(chan request, 100)}
	var wg sync.WaitGroup
	wg.Go(func() {
		for nc, err := lis.Accept(); err == nil; nc, err = lis.Accept() {
			context.AfterFunc(t.Context(), func() { nc.Close() })
			wg.Go(func() {
				c := newConn(nc)
				for text, err := c.Reply(); err == nil; text, err = c.Reply() {
					f.requests <- request{nc, strings.ReplaceAll(text, "\n", " ")}
				}
			})
		}
	})
	t.Cleanup(func() {
		lis.Close()
		wg.Wait()
		if len(f.requests) > 0 {
			t.Errorf("unexpected command %q", (<-f.requests).command)
		}
	})
	return f
}

func (f *fakeRedis) pool(auth Auth) *Pool {
	p := NewPool(Target{Addr: f.addr, Auth: auth}, 2*patience)
	f.t.Cleanup(p.Close)
	return p
}

// expect returns the next request, which must be command.
func (f *fakeRedis) expect(command string) request {
	f.t.Helper()
	select {
	case r := <-f.requests:
		if r.command != command {
			f.t.Fatalf("got the command %q, want %q", r.command, command)
		}
		return r
	case <-time.After(patience):
		f.t.Fatalf("%q was not sent", command)
		return request{}
	}
}

// accept is like expect, on a new connection without a password.
func (f *fakeRedis) accept(command string) request {
	f.t.Helper()
	f.expect("PING").reply("+PONG")
	return f.expect(command)
}

// pendingCall is a call of a Pool that runs in the background.
type pendingCall chan []Result

func begin(ctx context.Context, do func(context.Context, ...Command) []Result, commands ...Command) pendingCall {
	c := make(pendingCall, 1)
	go func() { c <- do(ctx, commands...) }()
	return c
}

func (c pendingCall) results(t *testing.T) []Result {
	t.Helper()
	select {
	case results := <-c:
		return results
	case <-time.After(patience):
		t.Fatal("the call does not return")
		return nil
	}
}

// want checks the result of the first command.
func (c pendingCall) want(t *testing.T, text string, err error) {
	t.Helper()
	if r := c.results(t)[0]; r.Text() != text || !errors.Is(r.Err, err) {
		t.Fatalf("got %q, %v; want %q, %v", r.Text(), r.Err, text, err)
	}
}

type authFunc func() (user, password string)

func (f authFunc) Credentials() (user, password string) { return f() }

var getA = Command{"GET", "a"}

// TestPoolResults checks that each command gets its own reply, also after errors, and that the
// connection is then reused.
func TestPoolResults(t *testing.T) {
	t.Parallel()
	f := startFakeRedis(t)
	p := f.pool(nil)
	replies := []string{"-ERR a", "*2\r\n-ERR b\r\n+OK", "*3\r\n:1\r\n$-1\r\n*1\r\n$3\r\nx\ny", "*0", "*-1"}
	want := []string{"{<nil> redis refused: ERR a}", "{<nil> redis refused: ERR b}", "{[1 <nil> [x\ny]] <nil>}", "{[] <nil>}", "{<nil> <nil>}"}
	call := begin(t.Context(), p.Do, slices.Repeat([]Command{{"SET", "a", 1}}, len(replies))...)
	f.expect("PING").reply("-NOPERM no right to ping")
	for _, reply := range replies {
		f.expect("SET a 1").reply(reply)
	}
	for i, r := range call.results(t) {
		if got := fmt.Sprint(r); got != want[i] {
			t.Errorf("%q: %q, want %q", replies[i], got, want[i])
		}
	}
	call = begin(t.Context(), p.Do, getA)
	f.expect("GET a").reply("+1")
	call.want(t, "1", nil)
}

func TestPoolAtUnixSocket(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "") // the path of t.TempDir can be too long
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	f := startFakeRedisAt(t, "unix", filepath.Join(dir, "redis"))
	p := f.pool(nil)
	call := begin(t.Context(), p.DoOnce, getA)
	r := f.accept("GET a")
	r.reply("+1")
	call.want(t, "1", nil)

	// The pool notices that an idle connection was closed, so even DoOnce succeeds. Only a Unix
	// socket is certain to report that at once.
	r.Conn.(*net.UnixConn).CloseWrite()
	call = begin(t.Context(), p.DoOnce, getA)
	f.accept("GET a").reply("+2")
	call.want(t, "2", nil)
}

// TestPoolDeadline checks both limits of a call. A Redis that hangs gets no command on a new
// connection.
func TestPoolDeadline(t *testing.T) {
	t.Parallel()
	const short = 200 * time.Millisecond
	for name, limits := range map[string][2]time.Duration{"pool": {short, 2 * patience}, "context": {2 * patience, short}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFakeRedis(t)
			p := NewPool(Target{Addr: f.addr}, limits[0])
			defer p.Close()
			ctx, cancel := context.WithTimeout(t.Context(), limits[1])
			defer cancel()
			err := begin(ctx, p.Do, getA).results(t)[0].Err
			switch {
			case errors.Is(err, os.ErrDeadlineExceeded) && strings.HasPrefix(err.Error(), "read"):
				f.expect("PING")
			case !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, context.DeadlineExceeded):
				t.Errorf("got %v, want a timeout", err)
			}
		})
	}
}

// TestPoolAfterTimeout checks that a late command is not repeated, and that no other call gets its
// reply.
func TestPoolAfterTimeout(t *testing.T) {
	t.Parallel()
	f := startFakeRedis(t)
	p := f.pool(nil)
	call := begin(t.Context(), p.Do, getA)
	f.accept("GET a").reply("+1")
	call.want(t, "1", nil)
	conn := p.pop()
	p.put(conn)
	call = begin(t.Context(), p.Do, getA)
	late := f.expect("GET a")
	conn.SetDeadline(time.Now()) // a short timeout could expire before the command is sent
	call.want(t, "", os.ErrDeadlineExceeded)
	call = begin(t.Context(), p.Do, getA)
	next := f.accept("GET a")
	late.reply("+2")
	next.reply("+3")
	call.want(t, "3", nil)
}

// TestPoolRetriesOnce closes the connection at each point of a call, as CLIENT KILL does.
func TestPoolRetriesOnce(t *testing.T) {
	t.Parallel()
	for name, kill := range map[string]func(*fakeRedis){
		"at the greeting":  func(f *fakeRedis) { f.expect("PING").Close() },
		"before the reply": func(f *fakeRedis) { f.accept("GET a").Close() },
		"within the reply": func(f *fakeRedis) {
			r := f.accept("GET a")
			r.reply("$5")
			r.reply("a")
			r.Close()
		},
		"with a reset": func(f *fakeRedis) {
			r := f.accept("GET a")
			r.Conn.(*net.TCPConn).SetLinger(0)
			r.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := startFakeRedis(t)
			call := begin(t.Context(), f.pool(nil).Do, getA)
			kill(f)
			f.accept("GET a").reply("+1")
			call.want(t, "1", nil)

			call = begin(t.Context(), f.pool(nil).Do, getA)
			kill(f)
			f.accept("GET a").Close()
			call.want(t, "", io.EOF)

			call = begin(t.Context(), f.pool(nil).DoOnce, getA)
			kill(f)
			if r := call.results(t)[0]; r.Err == nil {
				t.Errorf("DoOnce returned %q", r.Text())
			}
		})
	}
}

// TestPoolRetriesOnNewConnection checks that the retry avoids the idle connections, which the same
// CLIENT KILL is about to close.
func TestPoolRetriesOnNewConnection(t *testing.T) {
	t.Parallel()
	f := startFakeRedis(t)
	p := f.pool(nil)
	first := begin(t.Context(), p.Do, getA)
	killed := f.accept("GET a")
	second := begin(t.Context(), p.Do, getA)
	f.accept("GET a").reply("+1")
	second.want(t, "1", nil)
	killed.Close()
	f.accept("GET a").reply("+2")
	first.want(t, "2", nil)
}

func TestPoolUsesCurrentCredentials(t *testing.T) {
	t.Parallel()
	f := startFakeRedis(t)
	var current atomic.Value
	p := f.pool(authFunc(func() (user, password string) {
		user, password, _ = strings.Cut(current.Load().(string), ":")
		return user, password
	}))
	current.Store(":")
	call := begin(t.Context(), p.Do, getA)
	f.expect("PING").reply("-NOAUTH Authentication required.")
	f.expect("GET a").reply("-NOAUTH Authentication required.")
	call.want(t, "", ErrLogin)

	current.Store(":wrong")
	call = begin(t.Context(), p.Do, getA)
	f.expect("AUTH default wrong").reply("-WRONGPASS invalid username-password pair")
	call.want(t, "", ErrLogin)

	current.Store("agent:old")
	call = begin(t.Context(), p.Do, getA)
	f.expect("AUTH agent old").reply("+OK")
	current.Store("agent:new")
	f.expect("GET a").Close()
	f.expect("AUTH agent new").reply("+OK")
	f.expect("GET a").reply("+1")
	call.want(t, "1", nil)
}

func TestPoolNamesMaxClients(t *testing.T) {
	t.Parallel()
	const full = "ERR max number of clients reached"
	f := startFakeRedis(t)
	call := begin(t.Context(), f.pool(nil).Do, getA)
	f.expect("PING").reply("-" + full)
	call.want(t, "", ErrorReply(full))
}

// TestPoolCallsDontWait checks that poolSize calls run at once, and that another one opens no
// connection.
func TestPoolCallsDontWait(t *testing.T) {
	t.Parallel()
	f := startFakeRedis(t)
	p := f.pool(nil)
	var calls [poolSize]pendingCall
	var requests [poolSize]request
	for i := range poolSize {
		calls[i] = begin(t.Context(), p.Do, getA)
		requests[i] = f.accept("GET a")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	begin(ctx, p.Do, getA).want(t, "", context.DeadlineExceeded)
	for i, call := range slices.Backward(calls[:]) {
		requests[i].reply("+1")
		call.want(t, "1", nil)
	}
}

// TestPoolCancel checks that a cancelled call sends nothing more, but waits for what it has sent.
func TestPoolCancel(t *testing.T) {
	t.Parallel()
	f := startFakeRedis(t)
	p := f.pool(nil)
	ctx, cancel := context.WithCancel(t.Context())
	call := begin(ctx, p.Do, getA)
	greeting := f.expect("PING")
	cancel()
	greeting.reply("+PONG")
	call.want(t, "", context.Canceled)

	ctx, cancel = context.WithCancel(t.Context())
	call = begin(ctx, p.Do, getA)
	r := f.accept("GET a")
	cancel()
	r.reply("+1")
	call.want(t, "1", nil)
}

// TestPoolClose checks that Close ends calls without a retry, which could reach the next process of
// Redis. Their error is no timeout, which would mean that Redis is only busy.
func TestPoolClose(t *testing.T) {
	t.Parallel()
	f := startFakeRedis(t)
	p := f.pool(nil)
	sent := begin(t.Context(), p.Do, getA)
	f.accept("GET a")
	greeting := begin(t.Context(), p.Do, getA)
	f.expect("PING")
	p.Close()
	for _, call := range []pendingCall{sent, greeting, begin(t.Context(), p.Do, getA)} {
		call.want(t, "", errPoolClosed)
	}
}
