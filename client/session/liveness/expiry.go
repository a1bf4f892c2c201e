package liveness

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/timing"
)

// PathOf returns the path of the session file for id.
func PathOf(id string) string { return Dir + "/" + id }

// AwaitDeath waits until the file of the session with the given id is gone. It
// returns ctx's error if ctx is done first.
//
// AwaitDeath deletes the file itself once the session has expired. A session has
// expired when its file has not changed for longer than its TTL, measured on this
// machine's clock while the store was reachable. If the owner ran on this host and
// its processes have exited, AwaitDeath deletes the file at once.
//
// The deletion requires that the file has not changed in the meantime, so it fails
// if a heartbeat arrives first. client/session/SAFETY.md explains why this is safe.
func AwaitDeath(ctx context.Context, st Store, id string) error {
	_, err := (&expiryMonitor{st: st, path: PathOf(id)}).run(ctx)
	return err
}

// AwaitOwner is like AwaitDeath, but if the file is deleted while the session
// is alive, AwaitOwner also waits until the owner has noticed. The owner notices at
// its next heartbeat, and keeps working until then. Waiters for a lock use AwaitOwner,
// so that the next holder does not start while the previous one still works.
//
// AwaitOwner calls report(true) after it has seen a heartbeat, and report(false) when it has seen
// none for half a TTL. It calls report only when the answer changes, and on the caller's goroutine.
func AwaitOwner(ctx context.Context, st Store, id string, report func(alive bool)) error {
	_, err := (&expiryMonitor{st: st, path: PathOf(id), notify: report, awaitOwner: true}).run(ctx)
	return err
}

// Challenge is like AwaitDeath but doesn't wait for a live session: it returns
// false as soon as it sees a heartbeat, or that the session is kept.
func Challenge(ctx context.Context, st Store, id string) (dead bool, err error) {
	return (&expiryMonitor{st: st, path: PathOf(id), stopOnHeartbeat: true}).run(ctx)
}

// IsSilent reports whether the session with the given id seems to have expired: at
// the time now of the store's clock, its last heartbeat was older than its TTL. If a
// leader with another clock wrote the heartbeat, IsSilent may be wrong. Use
// Challenge or AwaitDeath to find out for sure.
func IsSilent(ctx context.Context, st Reader, id string, now time.Time) (bool, error) {
	f, err := st.Get(ctx, PathOf(id))
	if errors.Is(err, client.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	r, err := ParseRecord(f.Value)
	return err == nil && r.IsSilent(f.Time, now), nil
}

// IsSilent is the rule of the function IsSilent, for a record that was written at the time heartbeat.
func (r *Record) IsSilent(heartbeat, now time.Time) bool {
	return !r.Kept() && now.Sub(heartbeat) > r.TTL()
}

// run polls the session file until the file is gone or ctx is done.
func (m *expiryMonitor) run(ctx context.Context) (dead bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		if m.exitDone != nil {
			<-m.exitDone
		}
	}()
	for {
		pause, dead := m.poll(ctx)
		if dead || m.stopOnHeartbeat && (m.revCount > 1 || m.kept) {
			return dead, nil
		}
		exited := m.watchExit(ctx)
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-exited:
			m.ownerExited = true
		case <-ctx.Done():
		}
		t.Stop()
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
	}
}

// expiryMonitor follows one session file for one caller. Only the goroutine of run uses
// it.
type expiryMonitor struct {
	st   Store
	path string
	// stopOnHeartbeat makes run return at the first heartbeat.
	stopOnHeartbeat bool
	// revCount counts the revs of the file that were seen, so it exceeds 1 after a heartbeat.
	revCount int
	// awaitOwner makes run wait until the owner has noticed that the file is gone.
	awaitOwner bool
	// goneSince is the time at which the file was first missing.
	goneSince time.Time
	// notify is called when the owner's state changes. It may be nil.
	notify func(alive bool)
	// reported is the last state that notify was called with.
	reported ownerState

	rev            int64     // last seen rev of the file; 0 if it was never read
	unchangedSince time.Time // when rev was first known to be past, or when contact resumed after a gap
	lastResponse   time.Time // last successful read
	ttl            time.Duration
	kept           bool
	record         Record

	// ownerExited is set when the owner's processes are known to have exited.
	ownerExited bool
	// exitIgnored is set when the access rules require to wait for the TTL anyway.
	exitIgnored bool
	// exited is closed when awaitExit reports that the processes have exited. watchExit creates it,
	// and starts the goroutine that calls awaitExit.
	exited chan struct{}
	// exitDone is closed when that goroutine returns.
	exitDone chan struct{}
}

// ownerState is the owner's state according to the heartbeats that an expiryMonitor has
// seen.
type ownerState int

const (
	ownerUnknown ownerState = iota
	ownerAlive
	ownerSilent
)

// report calls notify if the owner's state has changed.
func (m *expiryMonitor) report(now time.Time) {
	state := m.reported
	switch {
	case now.Sub(m.unchangedSince) > m.times().Gap && !m.kept:
		state = ownerSilent
	case m.revCount > 1 || m.kept:
		state = ownerAlive
	}
	if state != m.reported && m.notify != nil {
		m.reported = state
		m.notify(state == ownerAlive)
	}
}

// poll reads the file once and deletes it if the session has expired. It returns
// the time to wait before the next poll.
func (m *expiryMonitor) poll(ctx context.Context) (pause time.Duration, dead bool) {
	readStart := time.Now()
	f, err := m.read(ctx)
	now := time.Now()
	switch {
	case errors.Is(err, client.ErrNotExist):
		pause = m.untilNoticed(now)
		if !m.goneSince.IsZero() {
			m.report(now) // the owner becomes silent during the wait
		}
		return min(pause, m.times().Poll), pause <= 0
	case err != nil:
		return m.times().Retry, false
	}
	m.observe(f, now)
	m.report(now)
	if !m.expired(readStart) {
		return m.nextPoll(now), false
	}
	switch err := m.deleteFile(ctx); {
	case err == nil:
		return 0, true
	case m.ownerExited && errors.Is(err, client.ErrDenied):
		// A node can't observe the exit. If the access rules protect the sessions
		// of others, it permits the deletion when the TTL has passed.
		m.ownerExited, m.exitIgnored = false, true
		return m.nextPoll(now), false
	}
	return m.times().Retry, false
}

// untilNoticed returns how long the owner may still work, although its file is gone
// since a read just before now. It returns 0 if the owner was not alive.
func (m *expiryMonitor) untilNoticed(now time.Time) time.Duration {
	silent := m.lastResponse.Sub(m.unchangedSince) > m.times().Gap
	if !m.awaitOwner || m.rev == 0 || m.kept || m.ownerExited || silent {
		return 0
	}
	if m.goneSince.IsZero() {
		m.goneSince = now // the last heartbeat was not later
	}
	return max(0, m.times().Notice-now.Sub(m.goneSince))
}

// times returns the times of the session, or of DefaultTTL before the first read.
func (m *expiryMonitor) times() timing.Times { return timing.Of(cmp.Or(m.ttl, DefaultTTL)) }

func (m *expiryMonitor) read(ctx context.Context) (client.File, error) {
	ctx, cancel := context.WithTimeout(ctx, m.times().Timeout)
	defer cancel()
	return m.st.Get(ctx, m.path)
}

// observe processes a file that was read just before now. The expiry timeout
// restarts when the file has changed. It also restarts after a gap in contact with
// the store, because the owner may not have reached the store during the gap
// either.
func (m *expiryMonitor) observe(f client.File, now time.Time) {
	if f.Rev != m.rev || now.Sub(m.lastResponse) > m.times().Gap {
		m.unchangedSince = now
	}
	m.lastResponse = now
	if f.Rev == m.rev {
		return
	}
	m.rev = f.Rev
	m.revCount++
	r, err := ParseRecord(f.Value)
	if err != nil {
		// The owner's TTL is unknown, so assume the longest.
		r = Record{TTLms: MaxTTL.Milliseconds()}
	}
	m.record = r
	m.kept = r.Kept()
	m.ttl = max(m.ttl, r.TTL())
	if c, ok := m.st.(*revClock); ok && m.revCount == 1 {
		m.unchangedSince = c.reachedAt(f.Rev, m.times().Gap)
	}
}

// expired reports whether the session may be deleted, given that the last read
// started at readStart.
func (m *expiryMonitor) expired(readStart time.Time) bool {
	switch {
	case m.kept:
		return false
	case m.ownerExited:
		return true
	}
	return readStart.Sub(m.unchangedSince) >= m.times().Expiry
}

func (m *expiryMonitor) nextPoll(now time.Time) time.Duration {
	if m.kept {
		return timing.Of(DefaultTTL).Poll
	}
	return min(m.times().Poll, max(m.times().Expiry-now.Sub(m.unchangedSince), time.Millisecond))
}

func (m *expiryMonitor) deleteFile(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, m.times().Timeout)
	defer cancel()
	return deleteSession(ctx, m.st, m.path, m.rev)
}

// deleteSession deletes a session file if it is still at rev.
func deleteSession(ctx context.Context, st Store, path string, rev int64) error {
	t := recipe.Delete(path, rev)
	t.Message = "session expired"
	_, err := st.Txn(ctx, t)
	return err
}

// watchExit returns a channel that is closed when the owner's processes are known
// to have exited. The first call after a successful read starts the goroutine that
// waits for their exit.
func (m *expiryMonitor) watchExit(ctx context.Context) <-chan struct{} {
	if m.ownerExited || m.exitIgnored {
		return nil
	}
	if m.exited == nil && m.rev != 0 {
		m.exited, m.exitDone = make(chan struct{}), make(chan struct{})
		go func(r Record) {
			defer close(m.exitDone)
			if awaitExit(ctx, &r) == nil {
				close(m.exited)
			}
		}(m.record)
	}
	return m.exited
}
