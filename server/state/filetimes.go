package state

import (
	"time"

	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// revTimes records when this node applied revs, to within a quarter of a second.
// The timestamps of changes are not precise enough, because they depend on the
// clocks of several leaders. Guarded by Machine.mu.
type revTimes struct {
	list []revTime // in order of rev
}

// revTime is the time at which the state had a rev.
type revTime struct {
	rev int64
	at  time.Time
}

const (
	revTimeStep = 250 * time.Millisecond
	maxRevTimes = time.Hour // the longest TTL of a session
)

// add records that the state has the given rev now.
func (t *revTimes) add(rev int64, now time.Time) {
	n := len(t.list)
	if n > 1 && now.Sub(t.list[n-2].at) < revTimeStep {
		t.list[n-1] = revTime{rev, now}
		return
	}
	for len(t.list) > 1 && now.Sub(t.list[1].at) > maxRevTimes {
		t.list = t.list[1:]
	}
	t.list = append(t.list, revTime{rev, now})
}

// since returns the time that has at least passed since this node applied rev. It
// returns 0 if that is unknown.
func (t *revTimes) since(rev int64, now time.Time) time.Duration {
	for _, x := range t.list {
		if x.rev >= rev {
			return now.Sub(x.at)
		}
	}
	return 0
}

// FileAt implements access.State.
func (m *Machine) FileAt(path string) access.File {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f := access.File{Applied: m.st.Rev()}
	if e, err := m.st.Get(path, 0); err == nil {
		f.Rev, f.Author, f.Value = e.Rev, e.Author(), e.Value()
		f.Unchanged = m.times.since(e.Rev, time.Now())
	} else {
		f.IsDir = err.Code == store.IsDir
	}
	return f
}
