package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/client/session"
)

// Works that measure the guarantees of doozer's recipes. Other systems have no such
// works.

const (
	deaths      = 20   // killed holders, leaders or machines
	idleClients = 1000 // sessions that hold locks
	idleLocks   = 10   // locks of each session
	idleSpan    = 30 * time.Second
	ringClients = 100
	ringEpochs  = 50
)

// recipe returns a work that only doozer supports.
func recipe(do func(ctx context.Context, d *doozer, c *client.Client, o *options) (figures, error)) func(system, *options) (figures, error) {
	return func(s system, o *options) (figures, error) {
		d, ok := s.(*doozer)
		if !ok || d.unary {
			return nil, errNotDone
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		c, err := client.Open(ctx, d.target())
		if err != nil {
			return nil, err
		}
		defer c.Close()
		return do(ctx, d, c, o)
	}
}

// idleHolders measures the cost of idle sessions that hold locks: processor time,
// and revs of the store.
func idleHolders(ctx context.Context, d *doozer, c *client.Client, o *options) (figures, error) {
	ms, end, err := newLockOwners(d, idleClients, 16)
	if err != nil {
		return nil, err
	}
	defer end()
	var all sync.WaitGroup
	fail := make(chan error, idleClients)
	for i, m := range ms {
		all.Go(func() {
			for k := range idleLocks {
				if _, err := m.lock(ctx, fmt.Sprintf("idle/%d/%d", i, k)); err != nil {
					fail <- err
					return
				}
			}
		})
	}
	all.Wait()
	select {
	case err := <-fail:
		return nil, err
	default:
	}
	before, err := c.Rev(ctx)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	cpu := usedCPU(d)
	time.Sleep(max(o.duration, idleSpan))
	took := time.Since(start)
	cpu = usedCPU(d) - cpu
	after, err := c.Rev(ctx)
	return figures{"revs a second": float64(after-before) / took.Seconds(), "all nodes, % of a core": 100 * cpu.Seconds() / took.Seconds()}, err
}

// takeOver kills lock holders on this host, one after another. It measures how long
// each lock takes to reach the waiter.
func takeOver(ctx context.Context, d *doozer, c *client.Client, _ *options) (figures, error) {
	s, err := session.Open(ctx, c, session.TTL(lockTTL))
	if err != nil {
		return nil, err
	}
	defer s.Close()
	h := newHistogram()
	for i := range deaths {
		took, err := measureTakeover(ctx, d, s, fmt.Sprintf("takeover/%d", i), false, func() { time.Sleep(time.Second) })
		if err != nil {
			return nil, err
		}
		h.add(took)
	}
	return quantiles(h, "ms", time.Millisecond), nil
}

// hostLoss is like takeOver, but the holders' processes are invisible to the
// waiters, as if their machines were lost. All holders die within a third of the
// TTL, each at a different time between two heartbeats.
func hostLoss(ctx context.Context, d *doozer, c *client.Client, _ *options) (figures, error) {
	s, err := session.Open(ctx, c, session.TTL(lockTTL))
	if err != nil {
		return nil, err
	}
	defer s.Close()
	var all, ready sync.WaitGroup
	h := newHistogram()
	fail := make(chan error, deaths)
	ready.Add(deaths)
	for i := range deaths {
		all.Go(func() {
			done := sync.OnceFunc(ready.Done)
			defer done()
			took, err := measureTakeover(ctx, d, s, fmt.Sprintf("hostloss/%d", i), true, func() {
				done()
				ready.Wait()
				time.Sleep(lockTTL/2 + time.Duration(i)*lockTTL/3/deaths)
			})
			if err != nil {
				fail <- err
				return
			}
			h.add(took)
		})
	}
	all.Wait()
	select {
	case err := <-fail:
		return nil, err
	default:
	}
	return quantiles(h, "s", time.Second), nil
}

func quantiles(h *histogram, unit string, of time.Duration) figures {
	f := figures{}
	for name, q := range map[string]float64{"least ": 0, "p50 ": 0.5, "p90 ": 0.9, "most ": 1} {
		f[name+unit] = float64(h.quantile(q)) / float64(of)
	}
	return f
}

// measureTakeover starts a process that holds a lock, waits until s is in the
// queue, calls before, and kills the process. It returns the time until s holds the
// lock.
func measureTakeover(ctx context.Context, d *doozer, s *session.Session, name string, anonymous bool, before func()) (time.Duration, error) {
	p, err := startChild(d, "hold", name, strconv.FormatBool(anonymous))
	if err != nil {
		return 0, err
	}
	defer p.kill()
	type acquired struct {
		lk  *lock.Lock
		err error
		at  time.Time
	}
	got := make(chan acquired, 1)
	go func() {
		lk, err := lock.Acquire(ctx, s, name)
		got <- acquired{lk, err, time.Now()}
	}()
	if err := waitUntil(time.Minute, "one waits", func() (bool, error) {
		l, err := s.Store().(*client.Client).List(ctx, "/lock/"+name+"/e")
		return len(l) == 2, err
	}); err != nil {
		return 0, err
	}
	before()
	start := time.Now()
	p.kill()
	t := <-got
	if t.err != nil {
		return 0, t.err
	}
	if t.at.Before(start) {
		return 0, errors.New("the lock was lost while its holder was alive")
	}
	return t.at.Sub(start), t.lk.Release(ctx)
}

// leaderDeaths kills the elected leader repeatedly. It measures how long observers
// see no live leader, and checks that terms increase.
func leaderDeaths(ctx context.Context, d *doozer, c *client.Client, _ *options) (figures, error) {
	candidates := map[string]*child{}
	defer func() {
		for _, p := range candidates {
			p.kill()
		}
	}()
	for range 3 {
		if err := startCandidate(d, candidates); err != nil {
			return nil, err
		}
	}
	h := newHistogram()
	var term int64
	var start time.Time
	for l, err := range election.Observe(ctx, c, "bench") {
		switch {
		case err != nil:
			return nil, err
		case l.Term == 0:
			continue
		case l.Term <= term:
			return nil, fmt.Errorf("term %d after %d", l.Term, term)
		}
		term = l.Term
		if !start.IsZero() {
			h.add(time.Since(start))
		}
		p := candidates[l.Value]
		if p == nil {
			return nil, fmt.Errorf("%q leads in term %d but is dead", l.Value, term)
		}
		if h.n() == deaths {
			break
		}
		if err := startCandidate(d, candidates); err != nil {
			return nil, err
		}
		time.Sleep(time.Second)
		start = time.Now()
		p.kill()
		delete(candidates, l.Value)
	}
	return quantiles(h, "ms", time.Millisecond), nil
}

func startCandidate(d *doozer, to map[string]*child) error {
	p, err := startChild(d, "stand", "bench")
	if err == nil {
		to[strconv.Itoa(p.cmd.Process.Pid)] = p
	}
	return err
}

// ringUpdates measures how long clients, each with its own connection, take to use
// a changed ring.
func ringUpdates(ctx context.Context, d *doozer, c *client.Client, _ *options) (figures, error) {
	f := &ring.File{}
	for i := range 10 {
		if err := f.Add(fmt.Sprintf("n%d", i), ring.Spec{Addr: fmt.Sprintf("10.0.0.%d:1", i)}); err != nil {
			return nil, err
		}
	}
	epoch, err := ring.Create(ctx, c, "bench", f)
	if err != nil {
		return nil, err
	}
	var rings []*ring.Live
	for range ringClients {
		own, err := client.Open(ctx, d.target())
		if err != nil {
			return nil, err
		}
		defer own.Close()
		l, err := ring.Open(ctx, own, "bench", ring.Config{})
		if err != nil {
			return nil, err
		}
		defer l.Close()
		rings = append(rings, l)
	}
	h, last := newHistogram(), newHistogram()
	for i := range ringEpochs {
		at := make(chan time.Time, ringClients)
		for _, l := range rings {
			go func() {
				if _, err := l.Wait(ctx, epoch+1); err == nil {
					at <- time.Now()
				} else {
					at <- time.Time{}
				}
			}()
		}
		if epoch, err = ring.Edit(ctx, c, "bench", func(f *ring.File) error {
			return f.SetValue("n0", fmt.Sprintf("10.0.1.%d:1", i), "")
		}); err != nil {
			return nil, err
		}
		start := time.Now()
		var latest time.Duration
		for range rings {
			t := <-at
			if t.IsZero() {
				return nil, errors.New("a client did not receive the new epoch")
			}
			h.add(t.Sub(start))
			latest = max(latest, t.Sub(start))
		}
		last.add(latest)
	}
	all := latencies(h)
	all["all clients p50 ms"] = float64(last.quantile(0.5)) / 1e6
	all["all clients max ms"] = float64(last.quantile(1)) / 1e6
	return all, nil
}

// child is another process of this program, which holds a lock or is a candidate in
// an election. It prints one line when it is ready.
type child struct {
	cmd  *exec.Cmd
	once sync.Once
}

// childArg as the first argument starts the program as a child.
const childArg = "-child"

// startChild starts a child and waits until it is ready.
func startChild(d *doozer, args ...string) (*child, error) {
	p := &child{cmd: exec.Command("/proc/self/exe", append([]string{childArg, d.target()}, args...)...)}
	p.cmd.Stderr = os.Stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		p.kill()
		return nil, fmt.Errorf("%v: %w", args, err)
	}
	return p, nil
}

// kill sends SIGKILL and doesn't wait, because the measured time starts with the
// signal.
func (p *child) kill() {
	p.once.Do(func() {
		_ = p.cmd.Process.Kill()
		go func() { _ = p.cmd.Wait() }()
	})
}

// runChild is the main function of a child.
func runChild(args []string) error {
	ctx := context.Background()
	c, err := client.Open(ctx, args[0])
	if err != nil {
		return err
	}
	opts := []session.Option{session.TTL(lockTTL)}
	if args[1] == "hold" && args[3] == "true" {
		opts = append(opts, session.Anonymous())
	}
	s, err := session.Open(ctx, c, opts...)
	if err != nil {
		return err
	}
	switch args[1] {
	case "hold":
		if _, err := lock.Acquire(ctx, s, args[2]); err != nil {
			return err
		}
		fmt.Println("held")
	case "stand":
		fmt.Println("stands")
		if _, err := election.Campaign(ctx, s, args[2], strconv.Itoa(os.Getpid())); err != nil {
			return err
		}
	}
	select {}
}
