package httpsession

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
)

const (
	modelTTL     = 3 * time.Second
	modelTimeout = 500 * time.Millisecond // of an attempt
	modelLength  = time.Minute
)

// model runs programs that follow the rules of PROTOCOL.md. Their requests
// get lost, lose their responses or arrive late, and so do the writes of the nodes.
type model struct {
	nodes []*node
	late  sync.WaitGroup
	// lastAttempt is a bug: the deadline counts from the last attempt of a request.
	lastAttempt bool

	mu     sync.Mutex // reapers the fields below
	random *rand.Rand
	until  time.Time // end of the current holder's work
	token  int64
	turns  int
	faults []string // violations of the guarantees
}

func (m *model) intN(n int) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.random.IntN(n)
}

// attempt sends a request to a random node. ok is false if the request should be
// repeated.
func (m *model) attempt(request string) (r response, ok bool) {
	n := m.nodes[m.intN(len(m.nodes))]
	fate := m.intN(20)
	ctx, cancel := context.WithTimeout(context.Background(), modelTimeout)
	defer cancel()
	switch fate {
	case 0: // the request is lost
	case 1:
		delay := time.Duration(m.intN(5000)) * time.Millisecond
		m.late.Go(func() {
			time.Sleep(delay)
			n.send(context.Background(), "%s", request)
		})
	case 2, 3: // the response is lost
		n.send(ctx, "%s", request)
	default:
		r = n.send(ctx, "%s", request)
		if r.status != 0 || r.code == doozerpb.Code_NOENT {
			return r, true
		}
	}
	<-ctx.Done()
	return r, false
}

// program is one session of a client.
type program struct {
	*model
	id       string
	mark     int
	deadline time.Time
}

// change repeats a request with a new mark until a node responds. The request has
// verbs for the session, the mark and the previous mark.
func (p *program) change(format string) response {
	p.mark++
	sent := time.Now()
	for {
		if p.lastAttempt {
			sent = time.Now()
		}
		if r, ok := p.attempt(fmt.Sprintf(format, p.id, p.mark, p.mark-1)); ok {
			p.deadline = sent.Add(time.Duration(r.LastsMs) * time.Millisecond)
			return r
		}
	}
}

// run takes turns at the lock until the session is lost or the time is over. It
// always uses the same place, so a delayed request could take or release a later
// turn.
func (p *program) run(end time.Time) {
	for time.Now().Before(end) {
		r := p.change(`PUT /v1/locks/a {"session":%q,"mark":"%d","after":["%d"]}`)
		for r.status != 0 && !(r.Held && time.Now().Before(p.deadline)) {
			if p.change(`PUT /v1/sessions/%s {"mark":"%d","after":["%d"]}`).status == 0 {
				return
			}
			if next, ok := p.attempt("GET /v1/locks/a?wait_ms=400&session=" + p.id); ok {
				r = next
			} else {
				r.Held = false
			}
		}
		if r.status == 0 {
			return
		}
		// One holder in three uses all its time, and then dies.
		if p.intN(3) == 0 {
			p.work(r.Token, time.Until(p.deadline))
			return
		}
		p.work(r.Token, min(time.Until(p.deadline), 200*time.Millisecond))
		if p.change("DELETE /v1/locks/a?session=%s&mark=%d&after=%d").status == 0 {
			return
		}
	}
}

// work uses the lock for d.
func (m *model) work(token int64, d time.Duration) {
	m.mu.Lock()
	if time.Now().Before(m.until) || token <= m.token {
		m.faults = append(m.faults, fmt.Sprintf("token %d works %v before the end of token %d", token, time.Until(m.until), m.token))
	}
	m.until = time.Now().Add(d)
	m.token = token
	m.turns++
	m.mu.Unlock()
	time.Sleep(d)
}

func runModel(t *testing.T, seed uint64, lastAttempt bool) *model {
	m := &model{random: rand.New(rand.NewPCG(seed, 0)), lastAttempt: lastAttempt}
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		for range 3 {
			n := startNode(t, st)
			n.client.Fault(func(op, _ string) fakestore.Fault {
				if f := fakestore.Fault(m.intN(60)); op == "txn" && f <= fakestore.Late {
					return f
				}
				return fakestore.None
			})
			m.nodes = append(m.nodes, n)
		}
		end := time.Now().Add(modelLength)
		var programs sync.WaitGroup
		for range 4 {
			programs.Go(func() {
				for time.Now().Before(end) {
					if r, ok := m.attempt(fmt.Sprintf(`POST /v1/sessions {"mark":"0","ttl_ms":%d}`, modelTTL.Milliseconds())); ok {
						(&program{model: m, id: r.Session}).run(end)
					}
				}
			})
		}
		programs.Wait()
		m.late.Wait()
		for _, n := range m.nodes {
			n.Close()
			n.client.WaitLate()
		}
		m.checkMarks(st)
	})
	return m
}

// checkMarks checks in the history that the requests of each session were applied
// once and in order.
func (m *model) checkMarks(st *fakestore.Store) {
	for _, ev := range st.Log() {
		var r sessionRecord
		if strings.HasPrefix(ev.Path, "/session/") && json.Unmarshal(ev.Value, &r) == nil && r.Mark != fmt.Sprint(r.Beat-1) {
			m.faults = append(m.faults, fmt.Sprintf("write %d of %s has the mark %s", r.Beat, ev.Path, r.Mark))
		}
	}
}

func TestModel(t *testing.T) {
	seeds, turns := 40, 0
	if need.Quick() {
		seeds = 4
	}
	for seed := range uint64(seeds) {
		m := runModel(t, seed, false)
		if len(m.faults) > 0 {
			t.Fatalf("seed %d: %s", seed, m.faults[0])
		}
		turns += m.turns
	}
	t.Logf("%d turns", turns)
	if turns < 15*seeds {
		t.Error("the queue advances too slowly")
	}
}

// The model must detect a client that counts its deadline from the last attempt.
func TestModelCanary(t *testing.T) {
	for seed := range uint64(500) {
		if len(runModel(t, seed, true).faults) > 0 {
			t.Logf("seed %d", seed)
			return
		}
	}
	t.Error("no two programs held the lock together")
}
