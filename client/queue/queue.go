package queue

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

const (
	// DefaultTTR is the time to run of jobs that are put without the TTR option.
	// MinTTR is the shortest time to run.
	DefaultTTR = 2 * time.Minute
	MinTTR     = time.Second
	// DefaultPriority is the priority of jobs that are put without the Priority
	// option. Zero is the most urgent priority, and MaxPriority the least urgent.
	DefaultPriority = 1000
	MaxPriority     = 9999
	// MaxBody is the maximum size of a body in bytes. Store larger data in a file
	// and put its path into the job.
	MaxBody = 64 << 10

	// maxReason limits the length of Message.Reason. The rest is cut off.
	maxReason = 1000
)

var (
	// ErrBadName means that the name is not valid for a queue. A valid name has no
	// slash and none of the characters *?[]{}\.
	ErrBadName = lockqueue.ErrBadName
	// ErrBadJob means that an option of Put is out of range or the body is too
	// long.
	ErrBadJob = errors.New("bad job")
	// ErrEmpty means that no job is in the requested state.
	ErrEmpty = errors.New("no such job")
)

// Queue is a work queue. It is safe for concurrent use and does not need to be
// closed.
type Queue struct {
	st     session.Store
	name   string
	limits retryLimits
}

// Open returns the queue with the given name. It makes no request, because a queue
// exists only while it contains jobs.
func Open(st session.Store, name string) (*Queue, error) {
	if err := owned.CheckLockName(name); err != nil {
		return nil, fmt.Errorf("queue: %w", err)
	}
	return &Queue{st: st, name: name}, nil
}

// BuryAfter returns a copy of q that limits the tries of the jobs that are reserved
// through it. After the given number of tries, a job is buried if Job.Fail is
// called or if its worker dies or is too slow. If a worker dies or is too slow
// earlier, its job becomes ready again after pause.
//
// Without BuryAfter, a job that kills its workers is tried forever.
func (q *Queue) BuryAfter(tries int, pause time.Duration) *Queue {
	limited := *q
	limited.limits = retryLimits{tries, pause}
	return &limited
}

func (q *Queue) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("queue %s: %w", q.name, err)
}

func (q *Queue) dir(s State) string             { return livestate.JobDir(q.name, string(s)) }
func (q *Queue) path(s State, id string) string { return q.dir(s) + "/" + id }

// Option configures a job for Put.
type Option func(*options)

type options struct {
	priority   int
	delay, ttr time.Duration
}

// Priority sets the priority of a job, from 0 (most urgent) to MaxPriority.
func Priority(p int) Option { return func(o *options) { o.priority = p } }

// Delay sets the time until the job becomes ready. It is measured with the clocks
// of the store's leader and of a worker, which should agree.
func Delay(d time.Duration) Option { return func(o *options) { o.delay = d } }

// TTR sets the time to run. If a worker has called neither Done nor Touch for this
// time, another worker gets the job.
func TTR(d time.Duration) Option { return func(o *options) { o.ttr = d } }

func (o *options) check(body []byte) error {
	switch {
	case o.priority < 0 || o.priority > MaxPriority:
		return fmt.Errorf("%w: priority %d is not between 0 and %d", ErrBadJob, o.priority, MaxPriority)
	case o.delay < 0:
		return fmt.Errorf("%w: the delay %v is negative", ErrBadJob, o.delay)
	case o.ttr < MinTTR:
		return fmt.Errorf("%w: the time to run is %v, which is less than %v", ErrBadJob, o.ttr, MinTTR)
	case len(body) > MaxBody:
		return fmt.Errorf("%w: the body has %d bytes, which is more than %d", ErrBadJob, len(body), MaxBody)
	}
	return nil
}

// randomSuffix returns a suffix that makes a name unique.
func randomSuffix() string { return rand.Text()[:8] }

// sortableRev formats a rev so that strings sort in the order of the revs. After the
// store was restored from a backup, revs have more digits: 14, and 15 from November
// 2027 on. Revs with more than 14 digits get a letter as a prefix, because letters
// sort after digits.
func sortableRev(rev int64) string {
	s := fmt.Sprintf("%012d", rev)
	if longer := len(s) - 14; longer > 0 {
		s = string(rune('a'+longer-1)) + s
	}
	return s
}

// Put adds a job to the queue and returns its id.
func (q *Queue) Put(ctx context.Context, body []byte, opts ...Option) (id string, err error) {
	o := options{priority: DefaultPriority, ttr: DefaultTTR}
	for _, opt := range opts {
		opt(&o)
	}
	if err := o.check(body); err != nil {
		return "", q.wrap(err)
	}
	// The rev keeps jobs with the same priority in order.
	rev, err := q.st.Rev(ctx)
	if err != nil {
		return "", q.wrap(err)
	}
	id = fmt.Sprintf("%04d-%s-%s", o.priority, sortableRev(rev), randomSuffix())
	state := Ready
	if o.delay > 0 {
		state = Delayed
	}
	m := Message{ID: id, Body: body, TTR: o.ttr, delay: o.delay}
	m.size = q.fullSize(&m)
	_, err = q.st.Txn(ctx, client.Txn{
		If: []client.Cond{client.Missing(q.path(state, id))},
		Do: []client.Op{m.write(q.path(state, id))},
	})
	if err != nil {
		return "", q.wrap(err)
	}
	return id, nil
}

// first returns the first job in a state, or ErrEmpty.
func (q *Queue) first(ctx context.Context, s State) (Message, error) {
	for f, err := range q.st.Walk(ctx, q.dir(s)+"/*", client.Limit(1)) {
		if err != nil {
			return Message{}, err
		}
		return parse(f), nil
	}
	return Message{}, fmt.Errorf("%w: none is %s", ErrEmpty, s)
}

// Peek returns the first job in a state without changing it.
func (q *Queue) Peek(ctx context.Context, s State) (Message, error) {
	m, err := q.first(ctx, s)
	return m, q.wrap(err)
}

// move changes the state of a job, on condition that the job has not changed since
// it was read.
func (q *Queue) move(ctx context.Context, m *Message, to State) error {
	return q.writePadded(*m, func(m Message) error {
		_, err := q.st.Txn(ctx, client.Txn{
			If: []client.Cond{client.Unchanged(m.Path, m.rev)},
			Do: []client.Op{client.DelOp(m.Path), m.write(q.path(to, m.ID))},
		})
		return err
	})
}

// Stats contains the number of jobs in each state.
type Stats struct {
	Ready, Reserved, Delayed, Buried int
	// Waiting is the number of workers that wait for a job.
	Waiting int
}

// Stats counts the jobs in each state at one rev, so a job that moves meanwhile counts
// once. It lists all jobs, so its cost grows with the queue.
func (q *Queue) Stats(ctx context.Context) (Stats, error) {
	rev, err := q.st.Rev(ctx)
	if err != nil {
		return Stats{}, q.wrap(err)
	}
	var s Stats
	for dir, n := range map[string]*int{
		q.dir(Ready): &s.Ready, q.dir(Reserved): &s.Reserved, q.dir(Delayed): &s.Delayed, q.dir(Buried): &s.Buried,
		livestate.EntryDir(q.lockName()): &s.Waiting,
	} {
		for _, err := range q.st.Walk(ctx, dir+"/*", client.NoValues(), client.AtRev(rev)) {
			if err != nil {
				return Stats{}, q.wrap(err)
			}
			*n++
		}
	}
	return s, nil
}

// Jobs yields the jobs in a state, in the order in which workers get them. It stops
// after an error.
func (q *Queue) Jobs(ctx context.Context, s State) iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		for f, err := range q.st.Walk(ctx, q.dir(s)+"/*") {
			if err != nil {
				yield(Message{}, q.wrap(err))
				return
			}
			if !yield(parse(f), nil) {
				return
			}
		}
	}
}

// Kick makes up to n buried jobs ready. If no jobs are buried, it makes up to n
// delayed jobs ready. It returns the number of jobs that it has made ready. The
// tries of a buried job start again at 0.
func (q *Queue) Kick(ctx context.Context, n int) (kicked int, err error) {
	if n < 1 {
		return 0, nil
	}
	for _, s := range []State{Buried, Delayed} {
		for f, err := range q.st.Walk(ctx, q.dir(s)+"/*", client.Limit(n)) {
			if err != nil {
				return kicked, q.wrap(err)
			}
			switch err := q.kick(ctx, parse(f), s); {
			case err == nil:
				kicked++
			case !errors.Is(err, client.ErrRevMismatch): // otherwise another client has changed the job
				return kicked, q.wrap(err)
			}
		}
		if kicked > 0 {
			break
		}
	}
	return kicked, nil
}

func (q *Queue) kick(ctx context.Context, m Message, from State) error {
	m.delay = 0
	if from == Buried {
		m.Tries = 0
	}
	return q.move(ctx, &m, Ready)
}

// KickJob makes a buried or delayed job ready. If there is no such job, the error
// wraps ErrEmpty.
func (q *Queue) KickJob(ctx context.Context, id string) error {
	return q.change(ctx, id, []State{Buried, Delayed}, func(m Message, s State) error { return q.kick(ctx, m, s) })
}

// Delete deletes a job that no worker has reserved. If there is no such job, the
// error wraps ErrEmpty.
func (q *Queue) Delete(ctx context.Context, id string) error {
	return q.change(ctx, id, []State{Buried, Delayed, Ready}, func(m Message, _ State) error {
		_, err := q.st.Txn(ctx, recipe.Delete(m.Path, m.rev))
		return err
	})
}

// StateOf returns the state of a job that no worker has reserved. If there is no such
// job, the error wraps ErrEmpty.
func (q *Queue) StateOf(ctx context.Context, id string) (state State, err error) {
	err = q.change(ctx, id, []State{Buried, Delayed, Ready}, func(_ Message, s State) error { state = s; return nil })
	return state, err
}

// change calls fn with the job and its state, which must be one of states. It tries
// again if another client changes the job in the meantime.
func (q *Queue) change(ctx context.Context, id string, states []State, fn func(Message, State) error) error {
	if err := owned.CheckName(id); err != nil {
		return q.wrap(fmt.Errorf("%w: the id %q is not valid", ErrEmpty, id))
	}
	for {
		err := fmt.Errorf("%w: %s is not %s", ErrEmpty, id, oneOf(states))
		for _, s := range states {
			f, readErr := q.st.Get(ctx, q.path(s, id))
			if errors.Is(readErr, client.ErrNotExist) {
				continue
			}
			if err = readErr; err == nil {
				err = fn(parse(f), s)
			}
			break
		}
		if !errors.Is(err, client.ErrRevMismatch) {
			return q.wrap(err)
		}
	}
}

// oneOf returns a text for two or more states, like "buried, delayed or ready".
func oneOf(states []State) (text string) {
	last := len(states) - 1
	for _, s := range states[:last] {
		text += string(s) + ", "
	}
	return strings.TrimSuffix(text, ", ") + " or " + string(states[last])
}
