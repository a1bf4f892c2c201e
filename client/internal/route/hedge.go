package route

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// A node may respond to pings and still not complete a call. A follower whose disk hangs
// forwards a write, but never applies it. And nothing can overtake the bytes that are queued
// on a TCP connection: at 1 Mbit/s, one large value takes longer than a session can wait.
// So a late call may be hedged: a copy goes out on another link (see nextHedgeStep). The store
// applies only one of the two, because they have the same id.

// Result is the result of RoundTrip.
type Result struct {
	Outcome pipe.Outcome
	// Link is the link to the node that the outcome is about.
	Link *Link
	// Copied reports whether a copy was sent. The store may then have applied the call,
	// whatever the outcome.
	Copied bool
}

// RoundTrip makes one attempt of k on l, and sends a copy on another link if that may help.
func (r *Router) RoundTrip(ctx context.Context, l *Link, k *pipe.Call, now time.Time) Result {
	if k.Local {
		return Result{Outcome: l.RoundTrip(ctx, k, now), Link: l}
	}
	r.noteCall(ctx, k.Deadline.Sub(now), now)
	due := k.Due(now)
	hedgeDelay := min(lateAfter, k.Deadline.Sub(due)/4)
	k.HedgeDelay = hedgeDelay
	k.NoPings = k.Verb == pipe.VerbAwait && ctx.Value(withoutPingsKey{}) != nil
	// A heartbeat may be waiting for the client id of a registration.
	k.Urgent = k.Verb == pipe.VerbRegister || ctx.Value(urgentKey{}) != nil
	if k.Urgent {
		k.HedgeDelay = min(hedgeDelay, lateCheckInterval)
	}
	out := l.RoundTrip(ctx, k, now)
	if out != pipe.Pending {
		return Result{Outcome: out, Link: l}
	}
	h := &hedgedCall{r: r, link: l, original: k, copy: k.Copy(), due: due, hedgeDelay: hedgeDelay}
	return h.wait(ctx)
}

// A hedgedCall is a slow call that may be repeated on a second link. The goroutine of its caller
// owns it. Probes and dials in the background read only the fields above copyLink.
type hedgedCall struct {
	r *Router
	// link is the link on which the original is pending.
	link *Link
	// original is the caller's call.
	original *pipe.Call
	// copy has the same request and id. It may never be sent.
	copy *pipe.Call
	// due is the time at which the response was due.
	due time.Time
	// hedgeDelay is the time after due from which the call is late.
	hedgeDelay time.Duration
	// copyLink is the link on which the copy is pending, or nil.
	copyLink *Link
	// copied reports whether a copy was ever sent.
	copied bool
	// mainIsElsewhere is the last value of hedgeInput.mainIsElsewhere.
	mainIsElsewhere bool
	// mainElsewhereSince is the time from which hedgeInput.mainElsewhereFor counts.
	mainElsewhereSince time.Time
}

// wait follows the policy until the call has an outcome.
func (h *hedgedCall) wait(ctx context.Context) Result {
	defer h.withdrawCopy()
	for {
		changed := h.r.changed.Next()
		finished, again := h.step(time.Now())
		select {
		case out := <-h.original.Done():
			if out != pipe.Replied && h.copyLink != nil && h.copyLink.Node != h.link.Node {
				return h.handOver(ctx)
			}
			return Result{Outcome: out, Link: h.link, Copied: h.copied}
		case <-ctx.Done():
			return Result{Outcome: h.link.Withdraw(h.original), Link: h.link, Copied: h.copied}
		case out := <-h.copy.Done():
			replier := h.copyLink
			h.copyLink = nil
			if out == pipe.Replied {
				h.link.Withdraw(h.original)
				h.original.TakeReply(h.copy)
				if replier.Node == h.link.Node {
					replier = h.link // what the caller reports about a bypass concerns its node
				}
				return Result{Outcome: out, Link: replier, Copied: true}
			}
		case <-changed:
		case <-finished:
		case <-again:
		}
	}
}

// handOver continues with the copy after the original has failed. The copy is already pending at
// another node, whereas a new attempt would send the request once more.
func (h *hedgedCall) handOver(ctx context.Context) Result {
	next := &hedgedCall{r: h.r, link: h.copyLink, original: h.copy, copy: h.copy.Copy(), due: time.Now(), hedgeDelay: h.hedgeDelay, copied: true}
	h.copyLink = nil
	defer h.original.TakeReply(h.copy)
	return next.wait(ctx)
}

// step takes the next hedgeStep. The one after it is due when either channel is ready.
func (h *hedgedCall) step(now time.Time) (finished <-chan struct{}, again <-chan time.Time) {
	main := h.r.Choose(false)
	found, bypass := h.link.recentHealth(now, h.original.Urgent)
	next, demand := nextHedgeStep(h.state(now, main, found))
	if demand {
		h.r.DemandLeader(now)
	}
	switch {
	case next == awaitMove:
		return nil, nil
	case next == runProbe:
		return h.r.startHedgeWork(h.link, h.probe), nil
	case next == copyToMain:
		h.sendCopy(main, now)
	case next == copyToBypass && bypass != nil:
		h.sendCopy(bypass, now)
	case next == copyToBypass:
		return h.r.startHedgeWork(h.link, h.openBypass), nil
	}
	return nil, time.After(lateCheckInterval)
}

// state returns what the policy needs to know. main may be nil.
func (h *hedgedCall) state(now time.Time, main *Link, found linkHealth) hedgeInput {
	k, s := h.original, h.link.Status()
	if !h.mainIsElsewhere || found == congested {
		h.mainElsewhereSince = now
	}
	h.mainIsElsewhere = main != nil && main != h.link && main != h.copyLink
	return hedgeInput{
		overdue: now.Sub(h.due), hedgeDelay: h.hedgeDelay,
		isWrite: k.IsWrite(), isLarge: k.Length() > maxCopy, isAwait: k.Verb == pipe.VerbAwait,
		isUrgent:        k.Urgent && h.copyLink == nil,
		health:          found,
		transferMoves:   h.link.conn.ProgressedSince(now.Add(-lateAfter)),
		nodeIsDeposed:   s.Stale() || s.hasLed,
		nodeIsCrowded:   s.progressInterval > 0 && h.r.mode.stay == "" && !h.r.mode.needsLeader(h.r.demand.end(), now),
		mainIsElsewhere: h.mainIsElsewhere, mainElsewhereFor: now.Sub(h.mainElsewhereSince),
	}
}

// sendCopy moves the copy to l, unless the id of a write is not valid there.
func (h *hedgedCall) sendCopy(l *Link, now time.Time) {
	if l.Timeline() != h.link.Timeline() {
		return
	}
	h.withdrawCopy()
	if l.Offer(h.copy, now) {
		h.copyLink = l
		h.copied = true
	}
}

func (h *hedgedCall) withdrawCopy() {
	if h.copyLink != nil {
		h.copyLink.Withdraw(h.copy)
		h.copyLink = nil
	}
}

// hedgeResources holds the probe and the bypass that the late calls of a link share. Link.mu guards
// it.
type hedgeResources struct {
	// workDone is closed when the probe or dial that runs has finished. It is nil if none runs.
	workDone chan struct{}
	// health is the result of the last probe.
	health linkHealth
	// probedAt is the time of that result.
	probedAt time.Time
	// bypass is a second connection to the same node, or nil.
	bypass *Link
	// idleTimer closes bypass when no call has needed it for quietAfter.
	idleTimer *time.Timer
}

// recentHealth returns the result of l's last probe, or unprobed if that is too old. If l is
// congested and has a bypass, it also returns the bypass.
func (l *Link) recentHealth(now time.Time, urgent bool) (found linkHealth, bypass *Link) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &l.hedging
	if age := now.Sub(h.probedAt); age >= goodProbeLasts || age >= lateCheckInterval && (urgent || h.health != keepsUp) {
		return unprobed, nil
	}
	if h.health != congested || h.bypass == nil || !h.bypass.Usable() {
		return h.health, nil
	}
	h.idleTimer.Reset(quietAfter)
	return congested, h.bypass
}

// startHedgeWork runs fn in the background and records its results, unless other work for l's late
// calls runs. It returns a channel that is closed when either has finished.
func (r *Router) startHedgeWork(l *Link, fn func() (found linkHealth, bypass *Link)) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &l.hedging
	if h.workDone != nil {
		return h.workDone
	}
	h.workDone = make(chan struct{})
	r.Go(func() {
		found, bypass := fn()
		l.mu.Lock()
		defer l.mu.Unlock()
		if bypass != nil {
			h.bypass = bypass
			h.idleTimer = time.AfterFunc(quietAfter, bypass.Drain)
		}
		h.health = found
		h.probedAt = time.Now()
		close(h.workDone)
		h.workDone = nil
	})
	return h.workDone
}

// probe finds out the health of the link. A linearizable read shows that the node reaches
// the leader, and has applied all committed writes.
func (h *hedgedCall) probe() (linkHealth, *Link) {
	r, l := h.r, h.link
	began := time.Now()
	moving := l.conn.ProgressedSince(began.Add(-lateAfter))
	if moving && r.ping(r.ctx, l, lateAfter) != nil && l.conn.ProgressedSince(began) {
		return congested, nil
	}
	if r.ask(r.ctx, l, h.hedgeDelay/2, pipe.VerbRev, &doozerpb.RevResponse{}) != nil {
		return behind, nil
	}
	return keepsUp, nil
}

// openBypass opens a bypass. If that fails, the next attempt needs another probe.
func (h *hedgedCall) openBypass() (linkHealth, *Link) {
	ctx, cancel := context.WithDeadline(h.r.ctx, h.copy.Deadline)
	defer cancel()
	bypass, err := h.r.openSeparate(ctx, h.link.Node)
	if err != nil {
		h.r.Log.Debug("failed to open a second connection", "addr", h.link.Node.Addr, "err", err)
		return unprobed, nil
	}
	return congested, bypass
}
