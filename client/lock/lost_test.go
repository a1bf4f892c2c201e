package lock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// lose cuts p off until lk is lost. The session survives, because no other client waits.
func lose(p *sessiontest.Program, lk *Lock) {
	p.Client.Cut()
	<-lk.Context().Done()
	p.Client.Heal()
}

// A program acquires its lost lock again, and never releases it. The old entry stays for exactly
// one TTL, in which the program can end its work.
func TestLostLockLeavesItsQueue(t *testing.T) {
	for name, kinds := range map[string][2]Option{
		"mutex":     {Limit(1), Limit(1)},
		"semaphore": {Limit(2), Limit(2)},
		"reader":    {Read(), Write()},
		"writer":    {Write(), Read()},
	} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			p := sessiontest.Start(t, st)
			if name == "semaphore" {
				acquire(t, sessiontest.Start(t, st), "x", kinds[0])
			}
			lose(p, acquire(t, p, "x", kinds[0]))
			again := acquireLater(t, p, "x", kinds[1])
			synctest.Sleep(ttl - time.Millisecond)
			if acquired(again) {
				t.Fatalf("%s: the entry has left before a TTL had passed", name)
			}
			synctest.Sleep(time.Millisecond)
			if !acquired(again) {
				t.Errorf("%s: the lost lock still blocks its queue", name)
			}
		})
	}
}

func TestReleaseOfLostLock(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		lk := acquire(t, p, "x")
		lose(p, lk)
		release(t, lk)
		p.Client.Fault(func(op, path string) fakestore.Fault {
			if path == lk.Path() {
				t.Errorf("%s of the entry after its release", op)
			}
			return fakestore.None
		})
		synctest.Sleep(2 * ttl)
	})
}

// The deadline passes while Keep waits for the store. Its caller relies on the lock afterwards.
func TestKeepOutlastsLoss(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		lk := acquire(t, p, "x")
		p.Client.Cut()
		time.AfterFunc(3*ttl, p.Client.Heal)
		if err := p.Keep(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(3 * ttl)
		if len(st.Files(lk.Path())) == 0 {
			t.Error("the entry of the kept lock is gone")
		}
	})
}
