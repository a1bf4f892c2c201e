package limits

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// maxLockWaits is the limit in the manual.
const maxLockWaits = 8800

// webLocks has the fields of the holders and the waiters of each lock.
var webLocks = []struct {
	name, holder, waiter string
	holders              int
}{
	{"mutex", `"mode":"mutex"`, `"mode":"mutex"`, 1},
	{"semaphore", `"limit":2`, `"limit":2`, 2},
	{"rw", `"mode":"write"`, `"mode":"read"`, 1},
}

// webWaits reaches the limit of long HTTP requests in both ways.
func webWaits(n *node) {
	webLockWaits(n)
	webWatches(n)
}

// webLockWaits lets the most programs wait for locks. They ask again every 5 s, as Python does.
// The holder's heartbeats must get through, and each lock must pass to its next waiters.
func webLockWaits(n *node) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	ctx, leave := context.WithCancel(n.ctx)
	defer leave()
	web := &webClient{ctx: ctx, url: "http://" + n.WebAddr() + "/v1/"}
	web.transport.MaxIdleConnsPerHost = maxLockWaits
	defer web.transport.CloseIdleConnections()

	holder, err := web.openSession()
	n.check(err)
	for _, l := range webLocks {
		for place := range l.holders {
			n.check(web.join(l.name, holder, fmt.Sprintf(`"place":%d,%s`, place+1, l.holder)))
		}
	}
	for i, id := range n.joinLocks(web) {
		waiting.Go(func() { web.await(webLocks[i%len(webLocks)].name, id) })
	}
	n.untilRefused("a lock wait", "too many watches", n.web("GET", "/v1/locks/none", nil))

	began := time.Now()
	var slowest time.Duration
	goal := web.waits.Load() + 3*maxLockWaits
	testbed.Eventually(n.t, patience, "all have asked three times", func() (bool, string) {
		sent := time.Now()
		_, err := web.send("PUT", "sessions/"+holder, "")
		n.check(err)
		slowest = max(slowest, time.Since(sent))
		return web.waits.Load() >= goal, fmt.Sprint(goal-web.waits.Load(), " requests remain")
	})
	n.report("lock waits", fmt.Sprint("the slowest heartbeat took ", slowest.Round(time.Millisecond)), began)

	began = time.Now()
	_, err = web.send("DELETE", "sessions/"+holder, "")
	n.check(err)
	const next = 1 + 2 + maxLockWaits/3
	testbed.Eventually(n.t, patience, "the next waiters hold the locks", func() (bool, string) {
		return web.grants.Load() == next, fmt.Sprint(web.grants.Load(), " of ", next)
	})
	n.report("lock waits", fmt.Sprint(next, " granted"), began)
}

// joinLocks opens maxLockWaits sessions, which join webLocks in rotation. It returns their ids.
func (n *node) joinLocks(web *webClient) []string {
	began := time.Now()
	ids := make([]string, maxLockWaits)
	var g errgroup.Group
	g.SetLimit(32)
	for i := range ids {
		g.Go(func() (err error) {
			ids[i], err = web.openSession()
			if err != nil {
				return err
			}
			l := webLocks[i%len(webLocks)]
			return web.join(l.name, ids[i], l.waiter)
		})
	}
	n.check(g.Wait())
	n.report("lock waits", fmt.Sprint(len(ids), " joined"), began)
	return ids
}

// webClient sends the requests of many programs for sessions and locks.
type webClient struct {
	ctx       context.Context
	url       string
	transport http.Transport
	// waits and grants count the responses to await.
	waits, grants atomic.Int64
}

type webReply struct {
	Session string
	Held    bool
}

func (c *webClient) send(method, path, body string) (reply webReply, err error) {
	req, err := http.NewRequestWithContext(c.ctx, method, c.url+path, strings.NewReader(body))
	if err != nil {
		return reply, err
	}
	res, err := c.transport.RoundTrip(req)
	if err != nil {
		return reply, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode >= http.StatusMultipleChoices {
		return reply, fmt.Errorf("%s %s: %s, %s, %v", method, path, res.Status, text, err)
	}
	err = json.Unmarshal(text, &reply)
	return reply, err
}

// openSession opens a session that needs no heartbeats during the test.
func (c *webClient) openSession() (id string, err error) {
	reply, err := c.send("POST", "sessions", `{"ttl_ms":3600000}`)
	return reply.Session, err
}

func (c *webClient) join(lock, id, fields string) error {
	_, err := c.send("PUT", "locks/"+lock, fmt.Sprintf(`{"session":%q,%s}`, id, fields))
	return err
}

// await asks until the session holds the lock. It repeats a request that the node refuses. The
// first wait is long, so that all waiters are pending at once.
func (c *webClient) await(lock, id string) {
	for ms := 30_000; c.ctx.Err() == nil; ms = 5000 {
		reply, err := c.send("GET", fmt.Sprintf("locks/%s?wait_ms=%d&session=%s", lock, ms, id), "")
		switch {
		case err != nil:
			_ = sleep.For(c.ctx, 100*time.Millisecond)
		case reply.Held:
			c.grants.Add(1)
			return
		default:
			c.waits.Add(1)
		}
	}
}
