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
func Read[T any](ctx context.Context, st Store, read func(*Moment) (T, error)) (result T, err error) {
	m, err := At(ctx, st, 0, time.Now())
	if err != nil {
		return result, err
	}
	result, err = read(m)
	suspects := m.suspects()
	if err != nil || len(suspects) == 0 {
		return result, err
	}
	lead, unheard, err := listen(ctx, st, suspects)
	if err == nil {
		m, err = At(ctx, st, 0, time.Now().Add(lead))
	}
	if err != nil {
		return *new(T), err
	}
	m.unheard = unheard
	return read(m)
}

// suspects returns the sessions that were read, and whose state depends on a clock that may be wrong.
func (m *Moment) suspects() (list []*sessionFile) {
	var anyFresh, anyAhead bool
	now := time.Now()
	for _, s := range m.sessions {
		if s.record == nil || s.record.Kept() {
			continue
		}
		switch age := now.Sub(s.Time); {
		case age < -clockSkew:
			anyAhead = true
			list = append(list, s)
		case s.isSilentAt(m.now):
			list = append(list, s)
		case age < timing.Of(s.record.TTL()).Gap:
			anyFresh = true
		}
	}
	if anyFresh && !anyAhead {
		return nil
	}
	return list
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
		for i, s := range slices.Backward(suspects) {
			f, err := st.Get(ctx, s.Path)
			switch {
			case errors.Is(err, client.ErrNotExist):
			case err != nil:
				return 0, nil, err
			case f.Rev == s.Rev:
				continue
			default:
				lead = time.Until(f.Time)
			}
			suspects = slices.Delete(suspects, i, i+1)
		}
	}
	unheard = map[string]int64{}
	for _, s := range suspects {
		if timing.Of(s.record.TTL()).Notice <= listenLimit {
			unheard[s.Path] = s.Rev
		}
	}
	return lead, unheard, nil
}
