package inspect

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/timing"
)

const (
	// listenEvery is the interval at which Read reads sessions while it waits for a heartbeat.
	// listenLimit bounds that wait, and is a little longer than the heartbeat interval of the default TTL.
	listenEvery = 250 * time.Millisecond
	listenLimit = 6500 * time.Millisecond

	// clockSkew is the accepted lead of the store's clock over this machine's.
	clockSkew = time.Second
)

// Read returns the result of read for the present store.
//
// The age of a heartbeat is the difference of two clocks: the store's and this machine's. If a
// session seems silent, and no other one shows that the clocks agree, Read waits until a live
// session would have sent its next heartbeat. It then calls read again, with the clock of the
// heartbeats. The wait takes at most half of the time that ctx has left.
func Read[T any](ctx context.Context, st Store, read func(*PinnedStore) (T, error)) (result T, err error) {
	ps, err := At(ctx, st, 0, time.Now())
	if err != nil {
		return result, err
	}
	result, err = read(ps)
	suspects := ps.suspects()
	if err != nil || len(suspects) == 0 {
		return result, err
	}
	lead, unheard, err := listen(ctx, st, suspects)
	if err == nil {
		ps, err = At(ctx, st, 0, time.Now().Add(lead))
	}
	if err != nil {
		return *new(T), err
	}
	ps.unheard = unheard
	return read(ps)
}

// suspects returns the sessions that were used, and whose state depends on a clock that may be wrong.
func (ps *PinnedStore) suspects() (list []*sessionFile) {
	var anyFresh, anyAhead bool
	now := time.Now()
	for _, s := range ps.sessions {
		if s.record == nil || s.record.Kept() {
			continue
		}
		switch age := now.Sub(s.Time); {
		case age < -clockSkew:
			anyAhead = true
			list = append(list, s)
		case s.isSilentAt(ps.now):
			list = append(list, s)
		case age < timing.Of(s.record.TTL()).Gap:
			anyFresh = true
		}
	}
	if anyFresh && !anyAhead {
		return nil
	}
	return slices.DeleteFunc(list, func(s *sessionFile) bool { return !s.isUsed })
}

// listen waits for the heartbeats of suspects. It returns the lead of the store's clock over this
// machine's, if one has shown it, and the revs of those that should have sent one.
func listen(ctx context.Context, st Store, suspects []*sessionFile) (lead time.Duration, unheard map[string]int64, _ error) {
	var wait time.Duration
	for _, s := range suspects {
		wait = max(wait, min(timing.Of(s.record.TTL()).Notice, listenLimit))
	}
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)/2)
	}
	for began := time.Now(); len(suspects) > 0 && time.Since(began) < wait; {
		if err := sleep.For(ctx, listenEvery); err != nil {
			return 0, nil, err
		}
		latest, err := reread(ctx, st, suspects)
		if err != nil {
			return 0, nil, err
		}
		suspects = slices.DeleteFunc(suspects, func(s *sessionFile) bool {
			f, exists := latest[s.Path]
			if exists && f.Rev != s.Rev {
				lead = time.Until(f.Time)
			}
			return f.Rev != s.Rev
		})
	}
	unheard = map[string]int64{}
	for _, s := range suspects {
		if timing.Of(s.record.TTL()).Notice <= listenLimit {
			unheard[s.Path] = s.Rev
		}
	}
	return lead, unheard, nil
}

// reread returns the files of those sessions that still exist, by path. For many, it lists all.
func reread(ctx context.Context, st Store, sessions []*sessionFile) (map[string]client.File, error) {
	files := map[string]client.File{}
	if len(sessions) > singleReads {
		for f, err := range st.Walk(ctx, allSessions, client.NoValues()) {
			if err != nil {
				return nil, err
			}
			files[f.Path] = f
		}
		return files, nil
	}
	for _, s := range sessions {
		switch f, err := st.Get(ctx, s.Path); {
		case err == nil:
			files[f.Path] = f
		case !errors.Is(err, client.ErrNotExist):
			return nil, err
		}
	}
	return files, nil
}
