package fakestore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

// api has the common methods of Client and client.Client.
type api interface {
	Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error)
	Stat(ctx context.Context, path string, opts ...client.ReadOption) (client.Info, error)
	List(ctx context.Context, dir string, opts ...client.ReadOption) ([]client.Info, error)
	Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error]
	Log(ctx context.Context, glob string, opts ...client.LogOption) iter.Seq2[client.Event, error]
	Rev(ctx context.Context, opts ...client.ReadOption) (int64, error)
	Window(ctx context.Context, opts ...client.ReadOption) (oldest, rev int64, err error)
	Set(ctx context.Context, path string, value []byte, opts ...client.WriteOption) (int64, error)
	Del(ctx context.Context, path string, opts ...client.WriteOption) (int64, error)
	Txn(ctx context.Context, t client.Txn) (int64, error)
	Nop(ctx context.Context) error
	Await(ctx context.Context, a client.Await) (client.Awaited, error)
	Wait(ctx context.Context, glob string, from int64) (client.Event, error)
	Watch(ctx context.Context, glob string, opts ...client.WatchOption) iter.Seq2[client.Event, error]
	WatchSteps(ctx context.Context, glob string, opts ...client.WatchOption) iter.Seq2[client.Step, error]
}

var (
	_ api = (*Client)(nil)
	_ api = (*client.Client)(nil)
)

// player makes calls to one of the two stores and records the results in a
// comparable form. It omits times and authors. It replaces each rev with the number
// of the player's write that created it, because a cluster also has its own writes.
type player struct {
	ctx     context.Context
	c       api
	revs    []int64 // revs of the player's writes
	results []string
}

// rev returns "w3" for the rev of the third write.
func (p *player) rev(rev int64) string {
	if i, found := slices.BinarySearch(p.revs, rev); found {
		return fmt.Sprintf("w%d", i+1)
	}
	if rev == 0 {
		return "0"
	}
	return "?"
}

func (p *player) record(format string, args ...any) {
	p.results = append(p.results, fmt.Sprintf(format, args...))
}

// all lists the errors that programs may check for.
var all = map[string]error{
	"RevMismatch": client.ErrRevMismatch, "NotExist": client.ErrNotExist, "IsDir": client.ErrIsDir, "NotDir": client.ErrNotDir,
	"BadPath": client.ErrBadPath, "BadGlob": client.ErrBadGlob, "BadRequest": client.ErrBadRequest, "TooLate": client.ErrTooLate,
	"TooLarge": client.ErrTooLarge, "ReadOnly": client.ErrReadOnly, "Denied": client.ErrDenied, "NoQuorum": client.ErrNoQuorum,
	"Unreachable": client.ErrUnreachable, "UnknownOutcome": client.ErrUnknownOutcome, "Internal": client.ErrInternal,
	"Deadline": context.DeadlineExceeded, "Canceled": context.Canceled,
}

// err returns the kind and the fields of an error.
func (p *player) err(err error) string {
	if err == nil {
		return "ok"
	}
	var is []string
	for name, sentinel := range all {
		if errors.Is(err, sentinel) {
			is = append(is, name)
		}
	}
	slices.Sort(is)
	if errors.Is(err, context.DeadlineExceeded) {
		is = []string{"Deadline"} // omit the others: only some timeouts also match ErrUnreachable
	}
	text := strings.Join(is, "+")
	if op, ok := errors.AsType[*client.OpError](err); ok {
		text += fmt.Sprintf(" of %s %.40q", op.Op, op.Path)
	}
	if mismatch, ok := errors.AsType[*client.RevMismatchError](err); ok {
		text += fmt.Sprintf(" [%d] %s at %s", mismatch.Index, mismatch.Path, p.rev(mismatch.Rev))
		if mismatch.Present != nil {
			text += " " + p.file(*mismatch.Present)
		}
	}
	return text
}

func (p *player) file(f client.File) string {
	value := fmt.Sprintf("%.20q", f.Value)
	if f.Value == nil {
		value = "nil"
	}
	return fmt.Sprintf("%s=%s(%d)@%s%s", f.Path, value, f.Len, p.rev(f.Rev), f.Message)
}

func (p *player) info(i client.Info) string {
	return fmt.Sprintf("%s dir=%v(%d)@%s%s", i.Path, i.IsDir, i.Len, p.rev(i.Rev), i.Message)
}

func (p *player) event(ev client.Event) string {
	return fmt.Sprintf("%s del=%v more=%v", p.file(ev.File), ev.Del, ev.More)
}

// wrote records the result of a write.
func (p *player) wrote(rev int64, err error) {
	if err == nil && (len(p.revs) == 0 || rev > p.revs[len(p.revs)-1]) {
		p.revs = append(p.revs, rev)
	}
	p.record("%s %s", p.rev(rev), p.err(err))
}

func (p *player) set(path, value string, opts ...client.WriteOption) {
	p.wrote(p.c.Set(p.ctx, path, []byte(value), opts...))
}

func (p *player) del(path string, opts ...client.WriteOption) {
	p.wrote(p.c.Del(p.ctx, path, opts...))
}

func (p *player) txn(t client.Txn) { p.wrote(p.c.Txn(p.ctx, t)) }

func (p *player) get(path string, opts ...client.ReadOption) {
	f, err := p.c.Get(p.ctx, path, opts...)
	p.record("%s %s", p.file(f), p.err(err))
}

func (p *player) stat(path string, opts ...client.ReadOption) {
	i, err := p.c.Stat(p.ctx, path, opts...)
	p.record("%s %s", p.info(i), p.err(err))
}

func (p *player) list(dir string, opts ...client.ReadOption) {
	list, err := p.c.List(p.ctx, dir, opts...)
	for _, i := range list {
		p.record("%s", p.info(i))
	}
	p.record("%s", p.err(err))
}

func (p *player) walk(glob string, opts ...client.ReadOption) {
	for f, err := range p.c.Walk(p.ctx, glob, opts...) {
		p.record("%s %s", p.file(f), p.err(err))
	}
}

func (p *player) log(glob string, opts ...client.LogOption) {
	for ev, err := range p.c.Log(p.ctx, glob, opts...) {
		p.record("%s %s", p.event(ev), p.err(err))
	}
}

// watch records n events and then the error after its context is canceled.
func (p *player) watch(n int, glob string, opts ...client.WatchOption) {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	if n == 0 {
		cancel()
	}
	for ev, err := range p.c.Watch(ctx, glob, opts...) {
		if err != nil || n > 0 {
			p.record("%s %s", p.event(ev), p.err(err))
		}
		n--
		if n == 0 {
			cancel()
		}
	}
}

// live runs fn while a watch is active. It returns when the watch has received all
// changes.
func (p *player) live(glob string, fn func(), opts ...client.WatchOption) {
	ctx, cancel := context.WithTimeout(p.ctx, time.Minute)
	defer cancel()
	marks := make(chan int64)
	events := make(chan []client.Event, 1)
	opts = append(opts, client.Progress(func(rev int64) {
		select {
		case marks <- rev:
		case <-ctx.Done():
		}
	}))
	go func() {
		var list []client.Event
		for ev, err := range p.c.Watch(ctx, glob, opts...) {
			if err == nil {
				list = append(list, ev)
			}
		}
		events <- list
	}()
	<-marks // the watch has started
	fn()
	for rev := int64(0); rev < p.revs[len(p.revs)-1] && ctx.Err() == nil; {
		select {
		case rev = <-marks:
		case <-ctx.Done():
		}
	}
	cancel()
	for _, ev := range <-events {
		p.record("%s", p.event(ev))
	}
}

// wait waits for a change that already exists.
func (p *player) wait(glob string, from int64) {
	ev, err := p.c.Wait(p.ctx, glob, from)
	ev.More = false
	p.record("%s %s", p.event(ev), p.err(err))
}

func (p *player) await(a client.Await) {
	out, err := p.c.Await(p.ctx, a)
	newest := "none"
	if out.Newest != nil {
		newest = p.info(*out.Newest)
	}
	p.record("%d older, newest %s, waited=%v %s", out.Older, newest, out.Waited, p.err(err))
}

// at returns the rev of a write.
func (p *player) at(write int) int64 { return p.revs[write-1] }

// short sets a short timeout for the calls in fn.
func (p *player) short(fn func()) {
	ctx, cancel := context.WithTimeout(p.ctx, 200*time.Millisecond)
	defer cancel()
	before := p.ctx
	p.ctx = ctx
	fn()
	p.ctx = before
}

// served counts the calls to the function passed to Served and checks the headers.
func (p *player) served(read func(opt interface {
	client.ReadOption
	client.LogOption
})) {
	n := 0
	read(client.Served(func(h client.Header) {
		n++
		if h.Node == 0 || h.Leader == 0 || h.Epoch == 0 || h.Rev < p.revs[len(p.revs)-1] {
			p.record("header %+v", h)
		}
	}))
	p.record("served %d times", n)
}

// play makes the same calls to both stores and compares the results.
func play(t *testing.T, fake, node *player, calls func(p *player)) {
	t.Helper()
	fake.results = nil
	node.results = nil
	calls(fake)
	calls(node)
	for i := range max(len(fake.results), len(node.results)) {
		a, b := "nothing", "nothing"
		if i < len(fake.results) {
			a = fake.results[i]
		}
		if i < len(node.results) {
			b = node.results[i]
		}
		if a != b {
			t.Errorf("result %d:\nfake %s\nnode %s", i, a, b)
		}
	}
}

// withPlayers calls f in simulated time, with one player for the fake st and one for a node.
func withPlayers(t *testing.T, history int64, f func(t *testing.T, st *Store, fake, node *player)) {
	o := doozertest.Options{Configure: func(c *boot.Config) { c.History = history }}
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) {
		st := New()
		f(t, st, &player{ctx: t.Context(), c: st.Client()}, &player{ctx: t.Context(), c: c.Client()})
	})
}

// TestTwin makes the same calls to a fake and to a node and compares all results. A
// program that works with the fake therefore works with a cluster.
func TestTwin(t *testing.T) {
	withPlayers(t, boot.DefaultHistory, func(t *testing.T, _ *Store, fake, node *player) {
		for _, c := range calls {
			t.Log(c.name)
			play(t, fake, node, c.play)
		}
	})
}

// TestTwinWindow is like TestTwin, but for history that the store no longer has.
func TestTwinWindow(t *testing.T) {
	withPlayers(t, 1, func(t *testing.T, st *Store, fake, node *player) {
		play(t, fake, node, func(p *player) {
			p.set("/a", "1")
			p.set("/a", "2")
			p.set("/d/2", "2")
			p.set("/d/1", "3")
			p.set("/d/gone", "4")
			p.del("/d/gone")
		})
		st.Forget()
		play(t, fake, node, func(p *player) { p.set("/a", "5") })
		play(t, fake, node, readDroppedHistory)
	})
}
