package clients_test

import (
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/doozer-store/doozer/drill/testbed"
)

// contest is a group of programs that take turns to increment a counter. Only their
// lock protects it.
type contest struct {
	name, path string
	running    sync.WaitGroup

	mu      sync.Mutex
	holder  string         // guarded by mu; empty between turns
	token   int            // guarded by mu; of the last turn
	turns   map[string]int // guarded by mu; by program
	stopped bool           // guarded by mu
	err     error          // guarded by mu
}

// contestStep performs a step of the subject everyone, which stands for a process of
// each driver and for "doozer lock".
//
//	contend NAME PATH  start to take turns with the lock NAME and the counter PATH
//	continue           wait until every program has had turns=N more turns
//	stop               stop, and check that the counter equals the number of turns
func (r *run) contestStep(verb string, args fields) error {
	switch {
	case verb == "contend":
		return r.contend(args["name"], args["path"])
	case r.contest == nil:
		return errors.New("contend must come first")
	case verb == "continue":
		return r.contest.awaitTurns(args.number("turns", 1))
	case verb != "stop":
		return fmt.Errorf("everyone has no verb %s", verb)
	}
	c := r.contest
	c.stop()
	total := 0
	for _, n := range c.turns {
		total += n
	}
	r.t.Logf("%d turns: %v", total, c.turns)
	got, err := r.storeStep("get", fields{"path": c.path})
	if err == nil && got.number("value", 0) != total {
		err = fmt.Errorf("the counter is %s after %d turns", got["value"], total)
	}
	return errors.Join(c.err, err)
}

func (r *run) contend(name, path string) error {
	c := &contest{name: name, path: path, turns: map[string]int{}}
	var actors []*actor
	for _, d := range append(selectedDrivers(), commandDriver) {
		a := newActor(r, d.name, d)
		if _, err := a.do("open", nil); err != nil {
			return err
		}
		actors = append(actors, a)
		c.turns[a.name] = 0
	}
	for _, a := range actors {
		c.running.Go(func() {
			for c.proceed(c.turn(a)) {
			}
		})
	}
	r.contest = c
	r.t.Cleanup(c.stop)
	return nil
}

// proceed records an error, and reports whether the contest continues.
func (c *contest) proceed(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = errors.Join(c.err, err)
	return !c.stopped && c.err == nil
}

func (c *contest) stop() {
	c.mu.Lock()
	c.stopped = true
	c.mu.Unlock()
	c.running.Wait()
}

// turn acquires the lock, increments the counter without a condition, and releases the
// lock.
func (c *contest) turn(a *actor) error {
	lock, err := a.do("lock", fields{"name": c.name})
	if err != nil {
		return err
	}
	err = c.enter(a.name, lock.number("token", 0))
	if err == nil {
		err = c.increment(a)
	}
	c.mu.Lock()
	c.holder = ""
	c.turns[a.name]++
	c.mu.Unlock()
	_, released := a.do("release", fields{"of": "lock"})
	return errors.Join(err, released)
}

func (c *contest) increment(a *actor) error {
	counter, err := a.do("get", fields{"path": c.path})
	if err == nil {
		_, err = a.do("set", fields{"path": c.path, "value": strconv.Itoa(counter.number("value", 0) + 1)})
	}
	return err
}

// enter records a new holder.
func (c *contest) enter(name string, token int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.holder != "" {
		return fmt.Errorf("%s and %s hold the lock at the same time", c.holder, name)
	}
	if token <= c.token {
		return fmt.Errorf("%s has token %d after token %d", name, token, c.token)
	}
	c.holder, c.token = name, token
	return nil
}

// awaitTurns waits until every program has had n more turns.
func (c *contest) awaitTurns(n int) (err error) {
	goal := map[string]int{}
	state, ok := testbed.Poll(testbed.RecoverLimit, func() (bool, string) {
		c.mu.Lock()
		defer c.mu.Unlock()
		done := true
		for name, turns := range c.turns {
			if goal[name] == 0 {
				goal[name] = turns + n
			}
			done = done && turns >= goal[name]
		}
		err = c.err
		return done || err != nil, fmt.Sprint(c.turns)
	})
	if !ok {
		return fmt.Errorf("the programs have had %s turns; want %v", state, goal)
	}
	return err
}
