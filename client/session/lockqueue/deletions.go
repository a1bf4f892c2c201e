package lockqueue

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	// maxGroup is the number of entries that share an Await. It takes no more conditions.
	maxGroup = 128
	// groupWait is the time for which that Await is pending. A client allows no more.
	groupWait = time.Minute
)

// A holder is a Grant, or a lock that has one.
type holder interface {
	Context() context.Context
	Path() string
	Token() int64
	Check(context.Context) error
}

// NoticeDeletion makes the holder h lose its lock within a heartbeat of s if its entry is deleted
// by hand, counted from when the client's node applies the deletion. Up to 128 holders of a session
// share one pending Await, which is renewed about once a minute. A lock that is released before the
// next heartbeat usually costs no request.
func NoticeDeletion(s *session.Session, h holder) {
	live := (*liveness.Session)(s)
	live.Value("deletions of entries", func() any { return &deletionWatcher{s: live} }).(*deletionWatcher).add(h)
}

// A deletionWatcher notices when entries of one session are deleted by hand. Each holder is either
// in a group with a pending Await, or in next. Groups are formed at most once per heartbeat, so few
// are small.
type deletionWatcher struct {
	s *liveness.Session

	mu   sync.Mutex
	next []holder // guarded by mu; formGroups runs while it is not empty
}

// add puts holders into the next groups.
func (d *deletionWatcher) add(holders ...holder) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.next) == 0 {
		d.s.Go(d.formGroups)
	}
	d.next = append(d.next, holders...)
}

// formGroups collects holders for the time of a heartbeat, and then starts their Awaits.
func (d *deletionWatcher) formGroups(ctx context.Context) {
	if sleep.For(ctx, d.s.Interval()) != nil {
		return
	}
	d.mu.Lock()
	holders := d.next
	d.next = nil
	d.mu.Unlock()
	for group := range slices.Chunk(slices.DeleteFunc(holders, holderEnded), maxGroup) {
		d.s.Go(func(ctx context.Context) {
			d.check(ctx, group, groupWait)
			d.add(group...)
		})
	}
}

// check waits for the deletion of an entry of the group, for at most the duration wait. It then
// finds all deleted entries by bisection, and lets their holders check them.
func (d *deletionWatcher) check(ctx context.Context, group []holder, wait time.Duration) {
	request := client.Await{Glob: group[0].Path(), For: wait}
	for _, h := range group {
		request.Before = max(request.Before, h.Token()+1) // a node that lags must first get the entry
		request.If = append(request.If, client.Unchanged(h.Path(), h.Token()))
	}
	err := d.await(ctx, request)
	switch {
	case err == nil || Transient(err) || ctx.Err() != nil:
	case slices.ContainsFunc(group, holderEnded): // a release, so the next group will show any deletion
	case len(group) == 1:
		_ = group[0].Check(ctx) // it cancels the holder's context if the lock is lost
	default:
		var wg sync.WaitGroup
		for half := range slices.Chunk(group, (len(group)+1)/2) {
			wg.Go(func() { d.check(ctx, half, 0) })
		}
		wg.Wait()
	}
}

// await sends the request. While heartbeats notice a silent node, it needs no pings. A kept session
// sends no heartbeats, so a request that is pending at Keep is sent again.
func (d *deletionWatcher) await(ctx context.Context, request client.Await) error {
	gen, err := d.s.Generation(ctx)
	if err != nil {
		return err
	}
	if !gen.Kept() {
		withoutPings, cancel := context.WithCancel(route.WithoutPings(ctx))
		defer cancel()
		d.s.Go(func(context.Context) {
			if gen.AwaitKeep(withoutPings) == nil {
				cancel()
			}
		})
		if _, err := d.s.Store().Await(withoutPings, request); !gen.Kept() {
			return err
		}
	}
	_, err = d.s.Store().Await(ctx, request)
	return err
}

func holderEnded(h holder) bool { return h.Context().Err() != nil }
