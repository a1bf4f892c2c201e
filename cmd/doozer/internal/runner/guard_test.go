package runner

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/timing"
)

// latePipe accepts a few bytes in each write, after some writes that time out.
type latePipe struct {
	late int // timeouts before each successful write
	left int
	got  []byte
}

func (p *latePipe) SetWriteDeadline(time.Time) error { return nil }

func (p *latePipe) Write(text []byte) (int, error) {
	if p.left > 0 {
		p.left--
		return 0, os.ErrDeadlineExceeded
	}
	p.left = p.late
	n := min(len(text), 3)
	p.got = append(p.got, text[:n]...)
	if n < len(text) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

// If this process is not scheduled in time, a write times out although the guard is
// reading. So writeOrder tries again, and gives up after orderTries attempts.
func TestSendOrder(t *testing.T) {
	for late := range orderTries + 2 {
		p := &latePipe{late: late, left: late}
		err := writeOrder(p, []byte("an order"))
		if late < orderTries && (err != nil || string(p.got) != "an order") {
			t.Errorf("%d timeouts: %v, sent %q", late, err, p.got)
		}
		if late >= orderTries && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%d timeouts: %v", late, err)
		}
	}
}

// A command is stopped early, so its session needs the frequent heartbeats of
// timing.Guarded to outlast the loss of a node.
func TestSessionIsGuarded(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		g := &Guard{cmd: &exec.Cmd{Process: &os.Process{Pid: os.Getpid()}}}
		s, err := session.Open(t.Context(), st.Client(), g.SessionOptions()...)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		opened := st.Count().Txns
		synctest.Sleep(10*timing.Guarded(s.TTL()).Interval + time.Millisecond)
		if n := st.Count().Txns - opened; n != 10 {
			t.Errorf("%d heartbeats in 10 intervals", n)
		}
	})
}
