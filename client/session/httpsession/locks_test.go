package httpsession

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	doozerpb "github.com/doozer-store/doozer/proto"
)

func goSession(t *testing.T, st *fakestore.Store) *session.Session {
	t.Helper()
	s, err := session.Open(t.Context(), st.Client())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestModes(t *testing.T) {
	const mutex, read, write, two = `"why":"x"`, `"mode":"read"`, `"mode":"write"`, `"limit":2`
	for _, c := range []struct {
		places []string
		// holders has the places that hold the lock: first all, then after each release
		// in turn.
		holders string
	}{
		{[]string{mutex, mutex, mutex}, "[1] [2] [3] "},
		{[]string{two, two, two, two}, "[1 2] [2 3] [3 4] [4] "},
		{[]string{read, read, write, read, read}, "[1 2] [2] [3] [4 5] [5] "},
	} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			n := startNode(t, st)
			id := n.open(t)
			for i, fields := range c.places {
				n.send(t.Context(), `PUT /v1/locks/a/b {"session":%q,"place":%d,%s}`, id, i+1, fields)
			}
			got := ""
			for first := 1; first <= len(c.places); first++ {
				var holders []int
				listed := n.want(t, 200, "GET /v1/locks/a/b").Places
				for place := first; place <= len(c.places); place++ {
					r := n.send(t.Context(), "GET /v1/locks/a/b?session=%s&place=%d", id, place)
					if r.Held {
						holders = append(holders, place)
					}
					if l := listed[place-first]; l.Holds != r.Held || l.Token != r.Token || r.Held != (r.status == 200) || r.LastsMs != 0 {
						t.Errorf("%v: place %d is %+v, and listed as %+v", c.places, place, r, l)
					}
				}
				got += fmt.Sprint(holders, " ")
				n.want(t, 200, "DELETE /v1/locks/a/b?session=%s&place=%d", id, first)
			}
			if got != c.holders {
				t.Errorf("%v: the holders are %s, want %s", c.places, got, c.holders)
			}
		})
	}
}

// Go programs and HTTP programs take turns in one queue, and a release wakes the
// next one at once.
func TestSharedWithGo(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		s := goSession(t, st)
		id, _ := n.live(t)
		first, err := lock.Acquire(t.Context(), s, "a")
		if err != nil {
			t.Fatal(err)
		}
		second := n.want(t, 202, `PUT /v1/locks/a {"session":%q}`, id)
		time.AfterFunc(3*ttl, func() { first.Release(t.Context()) })
		if took := n.await(t, "a", id); took != 3*ttl || second.Ahead != 1 {
			t.Errorf("%+v held the lock after %v", second, took)
		}
		if _, err := lock.Try(t.Context(), s, "a"); !errors.Is(err, lock.ErrHeld) {
			t.Errorf("Try: %v", err)
		}
		start := time.Now()
		time.AfterFunc(3*ttl, func() { n.send(t.Context(), "DELETE /v1/sessions/%s", id) })
		third, err := lock.Acquire(t.Context(), s, "a")
		if err != nil || time.Since(start) != 3*ttl || first.Token() >= second.Token || second.Token >= third.Token() {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
		r := n.fails(t, doozerpb.Code_REV_MISMATCH, `PUT /v1/locks/a {"session":%q,"limit":2}`, n.open(t))
		if r.Path != "/lock/a/conf" {
			t.Errorf("another limit: %+v", r)
		}
	})
}

// The sessions of dead programs expire together, although no request waits for as
// long as a TTL.
func TestDeadProgramsAhead(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		for range 20 {
			n.send(t.Context(), `PUT /v1/locks/a {"session":%q}`, n.open(t))
		}
		other := startNode(t, st)
		n.Close()
		id, _ := other.live(t)
		other.want(t, 202, `PUT /v1/locks/a {"session":%q}`, id)
		if took := other.await(t, "a", id); took < ttl || took > ttl+time.Second {
			t.Errorf("held after %v", took)
		}
	})
}

// pairs has the fields of a holder, and of a request that can't hold the lock with it.
var pairs = [][2]string{
	{`"why":"x"`, `"why":"x"`},
	{`"mode":"read"`, `"mode":"write"`},
	{`"mode":"write"`, `"mode":"read"`},
	{`"mode":"election","value":"a"`, `"mode":"election","value":"b"`},
	{`"limit":2`, `"limit":3`},
	{`"mode":"election","value":"a"`, `"why":"x"`},
}

// However a holder ends, the next user of the name gets the lock without a wait.
func TestHolderLeavesNothing(t *testing.T) {
	for _, pair := range pairs {
		for _, end := range []string{"DELETE /v1/locks/a?session=%s", "DELETE /v1/sessions/%s", ""} {
			fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
				n := startNode(t, st)
				id := n.open(t)
				n.want(t, 200, `PUT /v1/locks/a {"session":%q,%s}`, id, pair[0])
				if end != "" {
					n.want(t, 200, end, id)
				} else { // it dies
					synctest.Sleep(ttl)
					if _, err := st.Client().Get(t.Context(), session.PathOf(id)); err != nil {
						t.Errorf("the session ended within its TTL: %v", err)
					}
					synctest.Sleep(ttl * 6 / 10)
				}
				if left := st.Files("/lock/**"); len(left) > 0 {
					t.Errorf("%s, then %q: %v remain", pair[0], end, left)
				}
				startNode(t, st).want(t, 200, `PUT /v1/locks/a {"session":%q,%s}`, n.open(t), pair[1])
			})
		}
	}
}

// If no node has watched the holders, a request without a wait learns that they are
// overdue. They keep the lock until their sessions have expired.
func TestOverdue(t *testing.T) {
	for _, c := range []struct {
		name    string
		happens func(n *node, st *fakestore.Store, holder string)
		held    bool
		after   time.Duration
	}{
		{"dead", func(*node, *fakestore.Store, string) {}, true, ttl},
		{"gone", func(_ *node, st *fakestore.Store, id string) { st.Del(session.PathOf(id)) }, true, 0},
		{"alive", func(n *node, _ *fakestore.Store, id string) { n.send(context.Background(), "PUT /v1/sessions/%s", id) }, false, 0},
		{"slow", func(n *node, _ *fakestore.Store, id string) {
			time.AfterFunc(ttl/3, func() { n.send(context.Background(), "PUT /v1/sessions/%s", id) })
		}, false, ttl / 3},
	} {
		for _, pair := range pairs[:4] {
			fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
				first, n := startNode(t, st), startNode(t, st)
				holder := first.open(t)
				first.want(t, 200, `PUT /v1/locks/a {"session":%q,%s}`, holder, pair[0])
				first.Close()
				time.Sleep(3 * ttl)
				c.happens(n, st, holder)
				id, _ := n.live(t)
				start := time.Now()
				r := n.send(t.Context(), `PUT /v1/locks/a {"session":%q,%s}`, id, pair[1])
				for r.Overdue && time.Since(start) < 2*ttl {
					r = n.send(t.Context(), "GET /v1/locks/a?session=%s", id)
				}
				if took := time.Since(start); r.status == 0 || r.Held != c.held || took < c.after || took > c.after+time.Second {
					t.Errorf("%s, %s: %+v after %v", c.name, pair[0], r, took)
				}
			})
		}
	}
}

// A semaphore is overdue only if its dead holders make room for the caller.
func TestOverdueSemaphore(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		first, n := startNode(t, st), startNode(t, st)
		const put = `PUT /v1/locks/a {"session":%q,"limit":2,"place":%d}`
		id, _ := n.live(t)
		n.want(t, 200, put, id, 1)
		first.want(t, 200, put, first.open(t), 1)
		first.Close()
		time.Sleep(3 * ttl)
		if second, third := n.want(t, 202, put, id, 2), n.want(t, 202, put, id, 3); !second.Overdue || third.Overdue {
			t.Errorf("the first waiter got %+v, the second %+v", second, third)
		}
	})
}

// A request with another mode fails, but ends the sessions of dead holders.
func TestOtherModeBehindTheDead(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		first, n := startNode(t, st), startNode(t, st)
		first.want(t, 200, `PUT /v1/locks/a {"session":%q}`, first.open(t))
		first.Close()
		id, _ := n.live(t)
		n.fails(t, doozerpb.Code_REV_MISMATCH, `PUT /v1/locks/a {"session":%q,"limit":2}`, id)
		time.Sleep(ttl + time.Second)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q,"limit":2}`, id)
	})
}

// Go's Try finds out about all dead programs ahead in one TTL.
func TestTryBehindTheDead(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		for range 20 {
			n.send(t.Context(), `PUT /v1/locks/a {"session":%q}`, n.open(t))
		}
		n.Close()
		time.Sleep(3 * ttl)
		start := time.Now()
		_, err := lock.Try(t.Context(), goSession(t, st), "a")
		if took := time.Since(start); err != nil || took < ttl || took > ttl+time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// The entry of a session may remain for a while after the session has expired. It
// must not get the lock.
func TestExpiredSessionGetsNoLock(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		holder, waiter := n.open(t), n.open(t)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q}`, holder)
		n.want(t, 202, `PUT /v1/locks/a {"session":%q}`, waiter)
		time.AfterFunc(time.Second, func() {
			st.Del(session.PathOf(waiter))
			n.send(t.Context(), "DELETE /v1/locks/a?session=%s", holder)
		})
		r := n.fails(t, doozerpb.Code_NOENT, "GET /v1/locks/a?session=%s&wait_ms=5000", waiter)
		if r.Path != session.PathOf(waiter) {
			t.Errorf("%+v", r)
		}
	})
}

func TestEntryDeletedByHand(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q}`, id)
		path := n.want(t, 202, `PUT /v1/locks/a {"session":%q,"place":10}`, id).Path
		start := time.Now()
		time.AfterFunc(time.Second, func() { st.Del(path) })
		if r := n.fails(t, doozerpb.Code_NOENT, "GET /v1/locks/a?session=%s&place=10&wait_ms=5000", id); r.Path != path || time.Since(start) != time.Second {
			t.Errorf("%+v after %v", r, time.Since(start))
		}
		n.want(t, 200, "DELETE /v1/locks/a?session=%s&place=10", id)
		n.want(t, 200, "GET /v1/locks/a?session=%s", id)
	})
}

// A script that only repeats its PUT keeps its session and its place, whatever
// wait_ms is.
func TestRepeatedPut(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		holder, _ := n.live(t)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q}`, holder)
		id := n.open(t)
		tokens := map[int64]bool{}
		for range 100 {
			start := time.Now()
			tokens[n.want(t, 202, `PUT /v1/locks/a {"session":%q,"wait_ms":9000000000000000000}`, id).Token] = true
			if took := time.Since(start); took != ttl/3 || len(tokens) != 1 {
				t.Fatalf("waited for %v, with the tokens %v", took, tokens)
			}
		}
	})
}

func TestElection(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		var leaders []string
		go func() {
			for l, err := range election.Observe(t.Context(), st.Client(), "e") {
				if err == nil {
					leaders = append(leaders, l.Value)
				}
			}
		}()
		synctest.Wait()
		a, b, c := n.open(t), n.open(t), n.open(t)
		const put = `PUT /v1/locks/e {"session":%q,"mode":"election","value":%q}`
		n.want(t, 200, put, a, "a")
		n.want(t, 202, put, b, "b")
		n.want(t, 202, put, c, "c")
		n.want(t, 200, "DELETE /v1/locks/e?session=%s", b) // a candidate must not delete the value
		n.want(t, 200, "GET /v1/locks/e?session=%s", a)
		n.want(t, 200, "DELETE /v1/locks/e?session=%s", a)
		n.await(t, "e", c)
		n.want(t, 200, "DELETE /v1/sessions/%s", c)
		synctest.Wait()
		if got := fmt.Sprintf("%q", leaders); got != `["" "a" "" "c" ""]` || len(st.Files("/lock/**")) > 0 {
			t.Errorf("the leaders were %s; %v remain", got, st.Files("/lock/**"))
		}
	})
}

// A write that was applied must not be reported with a code that means that nothing
// was done.
func TestOutageAfterTheWrite(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.client.Fault(func(op, _ string) fakestore.Fault {
			if op == "rev" {
				return fakestore.LoseRequest
			}
			return fakestore.None
		})
		n.fails(t, doozerpb.Code_UNKNOWN_OUTCOME, `PUT /v1/locks/a {"session":%q}`, id)
		n.fails(t, doozerpb.Code_NO_QUORUM, "GET /v1/locks/a?session=%s", id)
	})
}

func TestCloseEndsWaits(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		n.want(t, 200, `PUT /v1/locks/a {"session":%q}`, id)
		n.want(t, 202, `PUT /v1/locks/a {"session":%q,"place":2}`, id)
		time.AfterFunc(time.Second, n.Close)
		n.fails(t, doozerpb.Code_STOPPING, "GET /v1/locks/a?session=%s&place=2&wait_ms=5000", id)
		n.fails(t, doozerpb.Code_STOPPING, "POST /v1/sessions")
		startNode(t, st).want(t, 200, "GET /v1/locks/a?session=%s", id)
	})
}

// A caller that loses its right while it waits does not get the lock.
func TestRightWithdrawnWhileWaiting(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		holder := n.want(t, 200, `PUT /v1/locks/a {"session":%q}`, id)
		n.want(t, 202, `PUT /v1/locks/a {"session":%q,"place":2}`, id)
		withdrawn := time.Now().Add(time.Second)
		n.cfg.Authorize = func(context.Context, Right, string) (string, error) {
			if time.Now().After(withdrawn) {
				return "", newError(doozerpb.Code_DENIED, "", "no")
			}
			return "", nil
		}
		time.AfterFunc(2*time.Second, func() { st.Del(holder.Path) })
		n.fails(t, doozerpb.Code_DENIED, "GET /v1/locks/a?session=%s&place=2&wait_ms=5000", id)
	})
}
