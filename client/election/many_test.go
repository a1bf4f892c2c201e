package election_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// leadAll wins n elections.
func leadAll(t *testing.T, s *session.Session, n int) []*election.Leadership {
	t.Helper()
	all := make([]*election.Leadership, n)
	var g errgroup.Group
	g.SetLimit(256)
	for i := range all {
		g.Go(func() (err error) {
			all[i], err = election.Campaign(t.Context(), s, fmt.Sprint("shard/", i), "me")
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	return all
}

func countValid(all []*election.Leadership) (n int) {
	for _, l := range all {
		if l.Valid() {
			n++
		}
	}
	return n
}

// countingClient counts the reads of files, and the Awaits that are pending.
type countingClient struct {
	*client.Client
	reads, pending atomic.Int64
}

func (c *countingClient) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	c.reads.Add(1)
	return c.Client.Get(ctx, path, opts...)
}

func (c *countingClient) Await(ctx context.Context, a client.Await) (client.Awaited, error) {
	c.reads.Add(1)
	c.pending.Add(1)
	defer c.pending.Add(-1)
	return c.Client.Await(ctx, a)
}

// 128 leaders share one request a minute. They outlast the loss of a node, and each notices
// within a heartbeat if its entry is deleted.
func TestManyLeaders(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		db := &countingClient{Client: c.Client()}
		s, err := session.Open(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		size := 400
		if need.AtLeast(need.Long) {
			size = 10_000
		}
		all := leadAll(t, s, size)
		groups := int64(len(all)+127) / 128

		before := db.reads.Load()
		synctest.Sleep(2 * time.Minute)
		if n := db.reads.Load() - before; n > 2*groups {
			t.Errorf("%d reads in two minutes, want at most %d", n, 2*groups)
		}
		if n := db.pending.Load(); n != groups {
			t.Errorf("%d requests are pending, want %d", n, groups)
		}

		c.Leader().Freeze()
		synctest.Sleep(s.TTL())
		var deletions client.Txn
		for i := 0; i < 300; i += 3 {
			deletions.Do = append(deletions.Do, client.DelOp(all[i].Path()))
		}
		if _, err := db.Txn(t.Context(), deletions); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(interval(s))
		for i, l := range all {
			cause := context.Cause(l.Context())
			if deleted := i < 300 && i%3 == 0; deleted != errors.Is(cause, session.ErrLost) {
				t.Fatalf("leader %d: deleted is %t, but the cause is %v", i, deleted, cause)
			}
		}
	})
}

var pings = regexp.MustCompile(`doozer_requests_total.*verb="self".* (\d+)`)

// A client pings its node twice a second while an ordinary Await is pending. A leader's doesn't
// make it do so, but a waiter's still does.
func TestLeaderSendsNoPings(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		web := c.HTTPClient()
		count := func() int {
			res, err := web.Get(c.Nodes()[0].URL() + "/metrics")
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			text, _ := io.ReadAll(res.Body)
			n, _ := strconv.Atoi(string(pings.FindSubmatch(text)[1]))
			return n
		}
		s, err := session.Open(t.Context(), c.Client())
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		leadAll(t, s, 1)
		before := count()
		synctest.Sleep(time.Minute)
		if n := count() - before; n > 12 {
			t.Errorf("a leader has sent %d pings in a minute, more than heartbeats", n)
		}
		go election.Campaign(t.Context(), s, "shard/0", "rival")
		before = count()
		synctest.Sleep(time.Minute)
		if n := count() - before; n < 60 {
			t.Errorf("a waiter has sent only %d pings in a minute", n)
		}
	})
}

// A kept session sends no heartbeats, so only pings can show that its node hangs.
func TestKeptLeaderLeavesSilentNode(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		s, err := session.Open(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		l := leadAll(t, s, 1)[0]
		synctest.Sleep(2 * interval(s)) // its Await is pending
		if err := s.Keep(t.Context()); err != nil {
			t.Fatal(err)
		}
		self, err := db.Self(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var other *doozertest.Node
		for _, n := range c.Nodes() {
			if n.Name() == self.Name {
				n.Freeze()
			} else {
				other = n
			}
		}
		synctest.Sleep(2 * interval(s))
		if _, err := other.Client().Del(t.Context(), l.Path()); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(interval(s))
		if l.Valid() {
			t.Error("the leader has not noticed the deletion")
		}
	})
}

// A deletion is noticed within a heartbeat at any moment, also right after a leader of the same
// group has resigned. The resignation itself causes no search.
func TestDeletionAtAnyMoment(t *testing.T) {
	for age := time.Duration(0); age < 80*time.Second; age += 1300 * time.Millisecond {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			p := sessiontest.Start(t, st)
			all := leadAll(t, p.Session, 4)
			synctest.Sleep(age)
			before := st.Count().Awaits
			if err := all[0].Resign(t.Context()); err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(0)
			if n := st.Count().Awaits - before; n > 0 {
				t.Errorf("after %v: a resignation has caused %d Awaits", age, n)
			}
			st.Del(all[2].Path())
			synctest.Sleep(interval(p.Session))
			if all[2].Valid() || countValid(all) != 2 {
				t.Errorf("after %v: %d lead, want the two whose entries exist", age, countValid(all))
			}
		})
	}
}

// Leaders that begin one after the other come to share their requests too.
func TestLateLeadersShareRequests(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		for i := range 100 {
			if _, err := election.Campaign(t.Context(), p.Session, fmt.Sprint("shard/", i), "me"); err != nil {
				t.Fatal(err)
			}
			synctest.Sleep(7 * time.Second)
		}
		before := st.Count().Awaits
		synctest.Sleep(10 * interval(p.Session))
		if n := st.Count().Awaits - before; n > 10 {
			t.Errorf("%d Awaits during 10 heartbeats", n)
		}
	})
}

// Two copies run the usual loop, and never resign. After an outage, one of them leads again.
func TestCampaignAgainAfterOutage(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		var terms atomic.Int64
		for range 2 {
			s, err := session.Open(t.Context(), c.Client())
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			go func() {
				for {
					l, err := election.Campaign(t.Context(), s, "boss", "me")
					if err == nil {
						terms.Add(1)
						<-l.Context().Done()
					} else if !client.Unavailable(err) {
						return
					}
				}
			}()
		}
		synctest.Sleep(time.Second)
		c.Nodes()[0].Freeze()
		synctest.Sleep(session.DefaultTTL + time.Second)
		c.Heal()
		synctest.Sleep(session.DefaultTTL)
		if n := terms.Load(); n != 2 {
			t.Errorf("%d terms, want one before and one after the outage", n)
		}
	})
}

// interval returns the time between two heartbeats of s.
func interval(s *session.Session) time.Duration { return (*liveness.Session)(s).Interval() }
