package lockcheck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// tick is the pause between two reads of the queue.
const tick = 250 * time.Millisecond

type promise string

const (
	exclusion promise = "exclusion"
	order     promise = "order of tokens"
	service   promise = "service to healthy programs"
	takeover  promise = "takeover"
	cleanup   promise = "cleanup"
)

type result struct {
	counts
	broken map[promise]string // the first violation of each
}

type counts struct {
	grants, httpGrants      int
	kills, cuts, nodeFaults int
	longestQueue, takeovers int
	abandoned               int // lost locks without a release
	slowestPercent          int // of its bound that a takeover has needed
}

// A hold is a grant, as the program sees it.
type hold struct {
	owner  *program
	token  int64
	shared bool
	valid  func() bool
}

type entry struct {
	token   int64
	shared  bool
	session string
}

// A judge hears from the programs when they hold the lock, and reads the queue.
type judge struct {
	limit     int
	condition condition

	mu sync.Mutex // guards the fields below
	result
	owners       map[string]*program // by session
	holders      map[*hold]bool
	granted      map[int64]bool // by token
	lastToken    int64          // of an exclusive holder
	queue        []entry
	waits        map[int64]*waitProgress // by token
	lost         map[int64]time.Time     // when each abandoned lock was lost, by token
	deadSince    map[*program]time.Time
	excusedUntil time.Time // the nodes are healthy from then on
	failure      failure   // the latest
}

func newJudge(limit int, c condition) *judge {
	return &judge{
		limit:     limit,
		condition: c,
		broken:    map[promise]string{},
		owners:    map[string]*program{},
		holders:   map[*hold]bool{},
		granted:   map[int64]bool{},
		waits:     map[int64]*waitProgress{},
		lost:      map[int64]time.Time{},
		deadSince: map[*program]time.Time{},
	}
}

// violated records a broken promise. The caller holds mu.
func (j *judge) violated(p promise, format string, args ...any) {
	if j.broken[p] == "" {
		j.broken[p] = time.Now().Format("at 15:04:05.000, ") + fmt.Sprintf(format, args...)
	}
}

func (j *judge) satisfied() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.broken) == 0
}

// count increments one of the counts.
func (j *judge) count(n *int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	*n++
}

func (j *judge) register(session string, p *program) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.owners[session] = p
}

// rejected records an error for which there is no reason.
func (j *judge) rejected(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.violated(service, "%v", err)
}

func (j *judge) begin(h *hold) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.granted[h.token] = true
	if !h.valid() {
		return
	}
	j.grants++
	if h.owner.http {
		j.httpGrants++
	}
	var others []int64
	for other := range j.holders {
		if other.valid() && !(other.shared && h.shared) {
			others = append(others, other.token)
		}
	}
	if len(others) >= j.limit {
		j.violated(exclusion, "token %d joins the holders %v", h.token, others)
	}
	if h.token <= j.lastToken {
		j.violated(order, "token %d follows %d", h.token, j.lastToken)
	}
	if j.limit == 1 && !h.shared {
		j.lastToken = h.token
	}
	j.holders[h] = true
}

func (j *judge) end(h *hold) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.holders, h)
	if !h.valid() && j.undisturbed(h.owner) {
		j.violated(service, "token %d is lost", h.token)
	}
}

func (j *judge) holds(p *program) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for h := range j.holders {
		if h.owner == p {
			return true
		}
	}
	return false
}

// livePrograms returns the live programs in the queue, in the order of their first entries.
func (j *judge) livePrograms() (list []*program) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.queue {
		if p := j.owners[e.session]; p != nil && !p.dead.Load() && !slices.Contains(list, p) {
			list = append(list, p)
		}
	}
	return list
}

// observe checks the queue until ctx is done.
func (j *judge) observe(ctx context.Context, db *client.Client) {
	for pause(ctx, tick) {
		j.mu.Lock()
		holders := maps.Clone(j.holders)
		j.mu.Unlock()
		if queue, err := readQueue(ctx, db); err == nil && ctx.Err() == nil {
			j.checkQueue(queue, holders)
		}
	}
}

// checkQueue judges a read of the queue. holders are those from before the read.
func (j *judge) checkQueue(queue []entry, holders map[*hold]bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.queue = queue
	j.longestQueue = max(j.longestQueue, len(queue))
	for h := range holders {
		listed := slices.ContainsFunc(queue, func(e entry) bool { return e.token == h.token })
		if !listed && j.holders[h] && h.valid() {
			j.violated(exclusion, "the entry of the holder %d is gone", h.token)
		}
	}
	for i, e := range queue {
		j.checkWaiter(e, queue[:i])
		j.checkCleanup(e)
	}
}

func readQueue(ctx context.Context, db *client.Client) (queue []entry, err error) {
	for f, err := range db.Walk(ctx, "/lock/"+lockName+"/e/*", client.NoValues()) {
		if err != nil {
			return nil, err
		}
		queue = append(queue, entry{token: f.Rev, shared: strings.HasSuffix(f.Path, "-r"), session: livestate.SessionOf(f.Path)})
	}
	slices.SortFunc(queue, func(a, b entry) int { return cmp.Compare(a.token, b.token) })
	return queue, nil
}
