package lockcheck

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
)

// retryPause is the time between a failed request and the next.
const retryPause = 100 * time.Millisecond

// A program has some workers, each of which takes the lock again and again.
type program struct {
	w *world
	identity
	http bool
	ttl  time.Duration
	link *link
	stop context.CancelFunc
	dead atomic.Bool

	mu    sync.Mutex
	waits []context.CancelFunc // end the calls of a Go program; guarded by mu
	tries []time.Time          // the starts of the calls of lock.Try that have not returned; guarded by mu
}

// A turn is one attempt to take the lock.
type turn struct {
	shared   bool
	patience time.Duration
}

func (w *world) startProgram(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	p := &program{
		w:        w,
		identity: w.identities[w.intN(len(w.identities))],
		http:     w.canary == nil && w.habit != brief && w.oneIn(3),
		ttl:      w.ttls[w.intN(len(w.ttls))],
		link:     &link{ctx: ctx, cluster: w.cluster, wg: &w.wg},
		stop:     stop,
	}
	w.programs = append(w.programs, p)
	w.wg.Go(func() {
		if p.http {
			p.runWorkers(ctx, func(t turn) { p.httpTurn(ctx, t) })
		} else {
			p.runGo(ctx)
		}
	})
}

func (p *program) runWorkers(ctx context.Context, take func(turn)) {
	w := p.w
	workers := 1
	if w.condition == crowded {
		workers += w.intN(7)
	} else if w.oneIn(3) {
		workers += w.intN(4)
	}
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for pause(ctx, w.upTo(p.ttl/2)) {
				t := turn{shared: w.kind == readWrite && !w.oneIn(3), patience: forever}
				if w.oneIn(3) {
					t.patience = w.upTo(3 * p.ttl)
				}
				take(t)
			}
		})
	}
	wg.Wait()
}

func (p *program) runGo(ctx context.Context) {
	db, err := client.Open(ctx, p.uri, client.WithoutWait(), client.WithDialOptions(grpc.WithContextDialer(p.link.dial)))
	if err != nil {
		p.w.judge.rejected(err)
		return
	}
	defer db.Close()
	open := session.Open
	if p.w.canary != nil {
		open = p.w.canary
	}
	register := func(id string, _ time.Duration) { p.w.judge.register(id, p) }
	for pause(ctx, retryPause) {
		s, err := open(ctx, db, session.TTL(p.ttl), session.Anonymous(), liveness.OnBeat(register))
		p.report(ctx, err)
		if err != nil {
			continue
		}
		if p.w.habit == brief {
			p.goTurn(ctx, s, turn{shared: p.w.kind == readWrite && p.w.oneIn(2), patience: slices.Min(p.w.ttls) * 2 / 3})
		} else {
			p.runWorkers(ctx, func(t turn) { p.goTurn(ctx, s, t) })
		}
		s.Close()
	}
}

func (p *program) goTurn(ctx context.Context, s *session.Session, t turn) {
	waiting, cancel := context.WithTimeout(ctx, t.patience)
	defer cancel()
	p.mu.Lock()
	p.waits = append(p.waits, cancel)
	p.mu.Unlock()

	campaign, acquire := election.Campaign, lock.Acquire
	report := p.report
	if p.w.oneIn(10) {
		campaign, acquire = election.Try, p.try
		report = func(context.Context, error) {}
	}
	if p.w.kind == leadership {
		leader, err := campaign(waiting, s, lockName, "me")
		report(waiting, err)
		if err == nil {
			p.workAndRelease(ctx, &hold{owner: p, token: leader.Term(), valid: leader.Valid}, leader.Resign)
		}
		return
	}
	mode := lock.Limit(p.w.limit)
	if t.shared {
		mode = lock.Read()
	} else if p.w.kind == readWrite {
		mode = lock.Write()
	}
	lk, err := acquire(waiting, s, lockName, mode)
	report(waiting, err)
	if err == nil {
		p.workAndRelease(ctx, &hold{owner: p, token: lk.Token(), shared: t.shared, valid: lk.Valid}, lk.Release)
	}
}

func (p *program) try(ctx context.Context, s *session.Session, name string, opts ...lock.Option) (*lock.Lock, error) {
	began := time.Now()
	p.mu.Lock()
	p.tries = append(p.tries, began)
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		i := slices.Index(p.tries, began)
		p.tries = slices.Delete(p.tries, i, i+1)
	}()
	return lock.Try(ctx, s, name, opts...)
}

// triesSince reports whether a call of lock.Try has been running since t or earlier.
func (p *program) triesSince(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.tries) > 0 && !p.tries[0].After(t)
}

// workAndRelease is the end of a turn in Go.
func (p *program) workAndRelease(ctx context.Context, h *hold, release func(context.Context) error) {
	p.work(ctx, h)
	if p.w.habit == forgetful && !h.valid() {
		p.w.judge.abandon(h)
		return
	}
	release(ctx)
}

// report records an error that neither a fault nor the end of ctx explains.
func (p *program) report(ctx context.Context, err error) {
	// A node may notice the deadline an instant before ctx does.
	if err != nil && p.w.judge.mustServe(p) && pause(ctx, retryPause) {
		p.w.judge.rejected(err)
	}
}

// giveUp ends the current waits of a Go program.
func (p *program) giveUp() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, cancel := range p.waits {
		cancel()
	}
	p.waits = nil
}

// work holds the lock for a while. A program that is cut off works until its deadline.
func (p *program) work(ctx context.Context, h *hold) {
	p.w.judge.begin(h)
	defer p.w.judge.end(h)
	longest := time.Second
	if p.w.oneIn(6) {
		longest = 2 * p.ttl
	}
	end := time.Now().Add(p.w.upTo(longest))
	for time.Now().Before(end) || p.link.isCut() {
		if !h.valid() || !pause(ctx, 50*time.Millisecond) {
			return
		}
	}
}
