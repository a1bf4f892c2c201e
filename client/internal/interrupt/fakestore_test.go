package interrupt

import (
	"context"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
)

// settling is the time for an outage to end, and for the session to clean up after it.
const settling = outage + 2*session.DefaultTTL

// world is a fakestore with two programs. Only the first one gets faults.
type world struct {
	trial
	store    *fakestore.Store
	faulty   *faultyStore
	healthy  *fakestore.Client
	s, other *session.Session
}

// open opens a session with the default TTL, on the clock of the bubble.
func open(ctx context.Context, st session.Store) (*session.Session, error) {
	base := time.Now()
	return session.Open(ctx, st, session.Anonymous(), liveness.WithClock(func() time.Duration { return time.Since(base) }))
}

func newWorld(t *testing.T, store *fakestore.Store, f storeFault) *world {
	w := &world{trial: trial{T: t}, store: store, faulty: &faultyStore{Client: store.Client(), fault: f}, healthy: store.Client()}
	var err error
	w.s, err = open(t.Context(), w.faulty)
	w.must(err)
	w.other, err = open(t.Context(), w.healthy)
	w.must(err)
	t.Cleanup(func() { // the bubble then fails if any goroutine is left
		w.helpers.Wait()
		w.s.Close()
		w.other.Close()
	})
	return w
}

// runOnFake runs u with the fault f at its request number k. It reports whether u makes so many.
func runOnFake(t *testing.T, u use[*world], f storeFault, k int) (isHit bool) {
	fakestore.Bubble(t, func(t *testing.T, store *fakestore.Store) {
		w := newWorld(t, store, f)
		if u.prepare != nil {
			u.prepare(w)
		}
		synctest.Wait()
		firstID := w.s.ID()
		ctx, cancel := callContext(t)
		w.faulty.begin = func() { w.beginFault(cancel) }
		w.faulty.left.Store(int64(k))
		err := u.call(context.WithValue(ctx, swept{}, true), w)
		w.faulty.left.Store(0)
		request := w.faulty.hit.Load()
		if isHit = request != nil; !isHit {
			w.must(err)
			return
		}
		t.Log("the fault was at:", *request)
		u.checkError(ctx, t, err)
		synctest.Sleep(settling)
		w.checkLeftovers(firstID)
		u.checkOutcome(t, w, err)
	})
	return isHit
}

// beginFault calls cancel and begins an outage, as the fault requires.
func (w *world) beginFault(cancel func()) {
	f := w.faulty.fault
	if f.cancels {
		cancel()
	}
	if f.down || f.alone {
		w.faulty.Cut()
		time.AfterFunc(outage, w.faulty.Heal)
	}
	if f.down {
		w.healthy.Cut()
		time.AfterFunc(outage, w.healthy.Heal)
	}
}

// checkLeftovers reports files that say that the first program still waits, leads, serves or works.
// Its session had firstID before the fault.
func (w *world) checkLeftovers(firstID string) {
	for _, f := range w.store.Files("/**") {
		isOwn := strings.Contains(f.Path, firstID) || strings.Contains(f.Path, w.s.ID())
		// A keeper outlasts its caller, and no program counts the file of an opened barrier.
		isHarmless := strings.HasPrefix(f.Path, liveness.Dir) || strings.Contains(f.Path, "/keeper/") || strings.Contains(string(f.Value), `"open":true`)
		if isOwn && !isHarmless {
			w.Errorf("%s is left", f.Path)
		}
	}
	for _, f := range w.store.Files("/lock/**/val") {
		term, text := lockqueue.DecodeValue(f.Value)
		isLeader := func(entry client.File) bool { return entry.Rev == term }
		if !slices.ContainsFunc(w.store.Files(path.Dir(f.Path)+"/e/*"), isLeader) {
			w.Errorf("%q is still published in %s", text, f.Path)
		}
	}
}
