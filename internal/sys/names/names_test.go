package names

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// server answers after a delay. Tests change it only while no lookup is pending.
type server struct {
	delay time.Duration
	ips   []string
	err   error
	asked atomic.Int32
}

func (s *server) LookupHost(ctx context.Context, _ string) ([]string, error) {
	s.asked.Add(1)
	if err := sleep.For(ctx, s.delay); err != nil {
		return nil, err
	}
	return s.ips, s.err
}

func TestLookup(t *testing.T) {
	const ms = time.Millisecond
	down := &net.DNSError{Err: "server misbehaving"}
	gone := &net.DNSError{Err: "no such host", IsNotFound: true}
	steps := []struct {
		name    string
		delay   time.Duration
		answer  string
		err     error
		timeout time.Duration
		want    string // "" means an error
		after   time.Duration
	}{
		{"the first lookup is too slow", 5000 * ms, "a", nil, 2000 * ms, "", 2000 * ms},
		{"its result serves during the next", 5000 * ms, "b", nil, 2000 * ms, "a", patience},
		{"a short timeout leaves time to dial", 5000 * ms, "b", nil, 100 * ms, "b", 50 * ms},
		{"a quick answer counts at once", 100 * ms, "c", nil, 2000 * ms, "c", 100 * ms},
		{"a failure keeps the last result", ms, "", down, 2000 * ms, "c", ms},
		{"a name that is gone has no result", ms, "", gone, 2000 * ms, "", ms},
		{"a failure does not bring it back", ms, "", down, 2000 * ms, "", ms},
	}
	synctest.Test(t, func(t *testing.T) {
		s := new(server)
		c := Cache{Resolver: s}
		defer c.Close()
		for _, step := range steps {
			*s = server{delay: step.delay, ips: strings.Fields(step.answer), err: step.err}
			ctx, cancel := context.WithTimeout(t.Context(), step.timeout)
			began := time.Now()
			ips, err := c.Host(ctx, "host")
			cancel()
			got := strings.Join(ips, " ")
			if took := time.Since(began); got != step.want || (err != nil) != (got == "") || took != step.after {
				t.Errorf("%s: %q, %v after %v; want %q after %v", step.name, got, err, took, step.want, step.after)
			}
			synctest.Sleep(step.delay)
		}
	})
}

// Only a strict resolver distinguishes a deleted name from the failure of a search domain.
func TestGoneIsConfirmed(t *testing.T) {
	down := &net.DNSError{Err: "server misbehaving", IsTemporary: true}
	gone := &net.DNSError{Err: "no such host", IsNotFound: true}
	var c Cache
	defer c.Close()
	for _, step := range []struct {
		name                  string
		lenient, strict, want error
	}{
		{"the name was never known", gone, down, gone},
		{"another search domain has failed", nil, down, nil},
		{"its own search domain has failed", gone, down, nil},
		{"the name is deleted", gone, gone, gone},
	} {
		ask := func(r *net.Resolver) ([]string, error) {
			switch {
			case r.StrictErrors:
				return nil, step.strict
			case step.lenient != nil:
				return nil, step.lenient
			}
			return []string{"a"}, nil
		}
		l, _ := c.begin("host", func(context.Context) ([]string, error) { return c.resolve("host", ask) })
		<-l.done
		if !errors.Is(l.err, step.want) {
			t.Errorf("%s: %v, want %v", step.name, l.err, step.want)
		}
	}
}

// Callers share a slow lookup, and only the first of them waits for it.
func TestSharedLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{delay: 5 * time.Second, ips: []string{"a"}}
		c := Cache{Resolver: s}
		c.Prepare(t.Context(), "host:1")
		began := time.Now()
		for range 10 {
			c.Prepare(t.Context(), "host:1")
		}
		c.Close()
		if took := time.Since(began); took != patience || s.asked.Load() != 2 {
			t.Errorf("%d lookups in %v, want 2 in %v", s.asked.Load(), took, patience)
		}
		if _, err := c.Host(t.Context(), "host"); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Host after Close: %v, want %v", err, net.ErrClosed)
		}
	})
}

func TestCloseDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache
		answered := make(chan struct{})
		defer close(answered)
		go c.Lookup(t.Context(), "host", func(context.Context) ([]string, error) {
			<-answered
			return nil, nil
		})
		synctest.Wait()
		c.Close() // the bubble reports a deadlock if it blocks
	})
}

func TestMaxNames(t *testing.T) {
	c := Cache{Resolver: &server{ips: []string{"a"}}}
	defer c.Close()
	for i := range 2 * maxNames {
		c.Prepare(t.Context(), fmt.Sprintf("host%d:1", i))
	}
	if len(c.known) != maxNames {
		t.Errorf("%d names are known, want %d", len(c.known), maxNames)
	}
}

func TestListen(t *testing.T) {
	c := Cache{Resolver: &server{ips: []string{"::1", "127.0.0.1"}}}
	defer c.Close()
	lis, err := c.Listen(t.Context(), "host:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	if addr := lis.Addr().String(); !strings.HasPrefix(addr, "127.0.0.1:") {
		t.Errorf("it listens at %s, want the IPv4 address", addr)
	}
}

// scriptedDialer dials addresses whose hosts say what happens.
type scriptedDialer struct{ open atomic.Int32 }

type countedConn struct {
	net.Conn
	open *atomic.Int32
}

func (c countedConn) Close() error {
	c.open.Add(-1)
	return nil
}

func (d *scriptedDialer) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	switch addr {
	case "refuses:1":
		return nil, syscall.ECONNREFUSED
	case "unassigned:1":
		return nil, syscall.EADDRNOTAVAIL
	case "unsupported:1":
		return nil, syscall.EAFNOSUPPORT
	case "silent:1":
		<-ctx.Done()
		return nil, ctx.Err()
	case "late:1": // it opens just as it is canceled
		<-ctx.Done()
	}
	d.open.Add(1)
	return countedConn{open: &d.open}, nil
}

func TestDial(t *testing.T) {
	for _, row := range []struct {
		ips     string
		timeout time.Duration
		want    error
		after   time.Duration
	}{
		{"works silent", time.Second, nil, 0},
		{"refuses works", time.Second, nil, 0},
		{"silent works", time.Second, nil, patience},
		{"silent works", 100 * time.Millisecond, nil, 50 * time.Millisecond},
		{"late works", time.Second, nil, patience},
		{"refuses refuses", time.Second, syscall.ECONNREFUSED, 0},
		{"refuses silent refuses", time.Second, context.DeadlineExceeded, time.Second},
		{"unassigned refuses", time.Second, syscall.ECONNREFUSED, 0},
		{"refuses unsupported", time.Second, syscall.ECONNREFUSED, 0},
		{"unassigned silent", time.Second, context.DeadlineExceeded, time.Second},
		{"unassigned", time.Second, syscall.EADDRNOTAVAIL, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := Cache{Resolver: &server{ips: strings.Fields(row.ips)}}
			defer c.Close()
			ctx, cancel := context.WithTimeout(t.Context(), row.timeout)
			defer cancel()
			d := new(scriptedDialer)
			began := time.Now()
			conn, err := c.Dial(ctx, d, "host:1")
			if took := time.Since(began); !errors.Is(err, row.want) || took != row.after {
				t.Errorf("%s: %v after %v, want %v after %v", row.ips, err, took, row.want, row.after)
			}
			if err == nil {
				_ = conn.Close()
			}
			if n := d.open.Load(); n != 0 {
				t.Errorf("%s: %d connections were left open", row.ips, n)
			}
		})
	}
}

func TestSparesAreLookedUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{ips: []string{"works"}}
		c := Cache{Resolver: s, Spares: []string{"a:1", "b:1", "192.0.2.1:1"}}
		defer c.Close()
		for range 2 {
			if _, err := c.Dial(t.Context(), new(scriptedDialer), "a:1"); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if n := s.asked.Load(); n != 3 {
			t.Errorf("%d lookups, want two of a and one of b", n)
		}
		*s = server{err: &net.DNSError{Err: "server misbehaving"}}
		if _, err := c.Dial(t.Context(), new(scriptedDialer), "b:1"); err != nil {
			t.Errorf("without a name server: %v", err)
		}
	})
}
