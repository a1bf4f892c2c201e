package queue

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/internal/recipe"
)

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
