package cli

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/timing"
)

// Owner is a session as the verbs show it: a client that holds a lock, leads, or
// runs a command or a server.
type Owner struct {
	Who, Host string
	Pid       int
	Kept      bool // held until it is released, without heartbeats
	// Dead is set if the session has expired, was closed, or has sent no heartbeat
	// for longer than its TTL.
	Dead bool
	// BeatMs is the time since the last heartbeat in milliseconds, by the local
	// clock.
	BeatMs int64

	// Rev, Heartbeat and TTL describe the session's file: its rev (0 if it does not
	// exist), the time of its last write by the store's clock, and the TTL (0 if
	// the session has none).
	Rev       int64
	Heartbeat time.Time
	TTL       time.Duration
}

// Owners maps session ids to owners.
type Owners map[string]*Owner

// ReadOwners reads the sessions with these ids and marks the dead ones.
func ReadOwners(ctx context.Context, st session.Store, ids iter.Seq[string]) (Owners, error) {
	all := Owners{}
	for id := range ids {
		if all[id] != nil {
			continue
		}
		var err error
		if all[id], err = readOwner(ctx, st, id); err != nil {
			return nil, err
		}
	}
	return all, all.markSilent(ctx, st)
}

// readOwner reads one session. It sets Dead only if the session's file is missing.
func readOwner(ctx context.Context, st session.Store, id string) (*Owner, error) {
	o := &Owner{}
	if id == "" {
		return o, nil
	}
	f, err := st.Get(ctx, session.PathOf(id))
	switch {
	case errors.Is(err, client.ErrNotExist), errors.Is(err, client.ErrBadPath):
		o.Dead = true
		return o, nil
	case err != nil:
		return nil, err
	}
	o.Rev = f.Rev
	o.Heartbeat = f.Time
	o.BeatMs = max(time.Since(f.Time), 0).Milliseconds()
	r, err := session.ParseRecord(f.Value)
	if err != nil {
		return o, nil // show it without the details of its record
	}
	o.Who = r.Who
	o.Host = r.Host
	o.Kept = r.Kept()
	if !r.Kept() {
		o.TTL = r.TTL()
	}
	if len(r.Procs) > 0 {
		o.Pid = r.Procs[0].Pid
	}
	return o, nil
}

// markSilent marks the sessions as dead that have sent no heartbeat for longer than
// their TTL. Their files remain until another client tries to acquire what they
// hold, which may never happen.
//
// The age of a heartbeat is the difference of two clocks: the store's and the local
// one. It is reliable if a heartbeat of another session shows that the clocks
// agree. Otherwise markSilent waits until a live session would have sent its next
// heartbeat.
func (all Owners) markSilent(ctx context.Context, st session.Store) error {
	silent := Owners{}
	var wait time.Duration
	fresh, skewed := false, false
	for id, s := range all {
		age := time.Since(s.Heartbeat)
		switch {
		case s.TTL == 0: // closed, or without a TTL
		case age > s.TTL, age < -clockSkew:
			silent[id] = s
			wait = max(wait, min(timing.Of(s.TTL).Notice, ListenLimit))
			skewed = skewed || age < 0
		case age < timing.Of(s.TTL).Gap:
			fresh = true
		}
	}
	if fresh && !skewed {
		wait = 0
	}
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)/2)
	}
	for began := time.Now(); len(silent) > 0 && time.Since(began) < wait; {
		if sleep.For(ctx, ListenEvery) != nil {
			return ctx.Err()
		}
		for id, s := range silent {
			f, err := st.Get(ctx, session.PathOf(id))
			switch {
			case errors.Is(err, client.ErrNotExist):
			case err != nil:
				return err
			case f.Rev != s.Rev:
				s.BeatMs = 0
				delete(silent, id)
			}
		}
	}
	for _, s := range silent {
		s.Dead = true
	}
	return nil
}
