package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/rollout"
	"github.com/doozer-store/doozer/client/runslot"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// fleet runs programs for the tests of 'doozer problems'. Simulated time allows no processes, so run,
// exec and the Redis agent are played by goroutines that write their files. TestRealPrograms in
// server/webui has the real ones.
type fleet struct {
	*testing.T
	node     *clitest.Node
	machines []*machine
	retry    time.Duration // between the tries of a job
	// isFixed ends the cause for which the work of the programs fails.
	isFixed atomic.Bool
}

// machine is a program with its own client and session.
type machine struct {
	db     *client.Client
	s      *session.Session
	cancel context.CancelFunc
	done   sync.WaitGroup
}

// stop is like SIGTERM.
func (m *machine) stop() {
	m.cancel()
	m.done.Wait()
	m.s.Close()
}

// kill is like the death of the machine: no other write follows.
func (m *machine) kill() {
	m.db.Close()
	m.stop()
}

func (f *fleet) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// start runs a program, and gives it a second to begin.
func (f *fleet) start(program func(ctx context.Context, m *machine)) *machine {
	ctx, cancel := context.WithCancel(f.Context())
	m := &machine{db: f.node.Cluster.Client(), cancel: cancel}
	var err error
	m.s, err = session.Open(ctx, m.db, session.Anonymous())
	f.must(err)
	m.done.Go(func() { program(ctx, m) })
	f.machines = append(f.machines, m)
	time.Sleep(time.Second)
	return m
}

func (f *fleet) stopAll() {
	for _, m := range f.machines {
		m.stop()
	}
}

// work is a job or a command.
type work func(ctx context.Context) error

var errWorkFailed = errors.New("exit status 1")

func lasts(d time.Duration) work { return func(ctx context.Context) error { return sleep.For(ctx, d) } }

var lastsForever = lasts(1000 * time.Hour)

// failsAfter fails until the cause is fixed, and then does good.
func (f *fleet) failsAfter(d time.Duration, good work) work {
	return func(ctx context.Context) error {
		if f.isFixed.Load() {
			return good(ctx)
		}
		return errors.Join(sleep.For(ctx, d), errWorkFailed)
	}
}

// inTurn does one work at each call, and repeats the last.
func inTurn(works ...work) work {
	return func(ctx context.Context) error {
		w := works[0]
		works = works[min(1, len(works)-1):]
		return w(ctx)
	}
}

func fails(context.Context) error { return errWorkFailed }

// cron starts a machine for the job "report".
func (f *fleet) cron(period time.Duration, tries int, w work) *machine {
	schedule, err := once.Period(period)
	f.must(err)
	job := once.Job{Schedule: schedule, Tries: tries, Retry: f.retry, Run: func(ctx context.Context, _ *once.Attempt) error { return w(ctx) }}
	return f.start(func(ctx context.Context, m *machine) { once.Run(ctx, m.s, "report", job) })
}

// run starts a machine for a slot of the run "web".
func (f *fleet) run(slot, count int, command work) *machine {
	return f.start(func(ctx context.Context, m *machine) {
		for ctx.Err() == nil {
			g, err := lockqueue.Enter(ctx, m.s, lockqueue.Spec{Name: "web", Mode: runslot.Mode, Limit: count})
			if err != nil {
				sleep.For(ctx, time.Second)
				continue
			}
			holdSlot(ctx, g, slot, command)
		}
	})
}

// claimSlot starts a machine that claims the only slot of the run "web", and gets no further.
func (f *fleet) claimSlot() *machine {
	return f.start(func(ctx context.Context, m *machine) {
		g, err := lockqueue.Enter(ctx, m.s, lockqueue.Spec{Name: "web", Mode: runslot.Mode, Limit: 1})
		if err != nil {
			f.Error(err)
			return
		}
		file := runslot.File{State: runslot.Starting, Entry: g.Path(), Host: "h"}
		if _, err := g.Txn(ctx, client.Txn{Do: []client.Op{client.SetOp(runslot.Path("web", 1), file.Encode())}}); err != nil {
			f.Error(err)
		}
		<-ctx.Done()
		g.Release(context.WithoutCancel(ctx))
	})
}

// holdSlot restarts a command until the machine is stopped, or has lost its slot.
func holdSlot(ctx context.Context, g *lockqueue.Grant, slot int, command work) {
	held, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.Context(), cancel)()
	file := runslot.File{Entry: g.Path(), Host: "h"}
	set := func(state string) client.Op {
		file.State = state
		return client.SetOp(runslot.Path("web", slot), file.Encode())
	}
	for ; held.Err() == nil; file.Restarts++ {
		g.Txn(held, client.Txn{Do: []client.Op{set(runslot.Running)}})
		file.Exit = new(0)
		if command(held) != nil {
			file.Exit = new(1)
		}
		g.Txn(held, client.Txn{Do: []client.Op{set(runslot.Backoff)}})
		sleep.For(held, 10*time.Second)
	}
	state := runslot.Lost
	if ctx.Err() != nil {
		state = runslot.Stopped
	}
	g.Release(context.WithoutCancel(ctx), set(state))
}

// exec starts an instance that fails while /app/env/DB_HOST is "typo", unless the cause is fixed.
func (f *fleet) exec() *machine {
	return f.start(func(ctx context.Context, m *machine) {
		p, err := rollout.NewPublisher(ctx, m.db, "server")
		if err != nil {
			f.Error(err)
			return
		}
		defer p.Close()
		r := rollout.Report{Dirs: []rollout.Dir{{Path: "/app/env", Files: 1}}, Lock: "exec.app.env"}
		for v, err := range client.FollowViews(ctx, m.db, "/app/env/*") {
			if err != nil {
				continue
			}
			r.Seen, r.State = v.Rev, rollout.Failed
			if string(v.Files["/app/env/DB_HOST"].Value) != "typo" || f.isFixed.Load() {
				r.Proved, r.State = v.Rev, rollout.Current
			}
			p.Publish(r)
		}
	})
}

// useFlag starts a program with the integer flag "workers".
func (f *fleet) useFlag() *machine {
	return f.start(func(ctx context.Context, m *machine) {
		set, err := flags.Open(ctx, m.db, "shop", flags.Config{})
		if err != nil {
			f.Error(err)
			return
		}
		defer set.Close()
		set.Int("workers", 8)
		<-ctx.Done()
	})
}

// worker starts a worker of the queue "mail", which buries a job at its first failure.
func (f *fleet) worker(w work) *machine {
	return f.start(func(ctx context.Context, m *machine) {
		q, err := queue.Open(m.db, "mail")
		if err != nil {
			f.Error(err)
			return
		}
		q.BuryAfter(1, 0).Work(ctx, m.s, 0, func(context.Context, *queue.Job) error { return w(ctx) })
	})
}

// lock starts a program that waits for a lock, and then holds it.
func (f *fleet) lock(name, mode string) *machine {
	return f.start(func(ctx context.Context, m *machine) {
		lockqueue.Enter(ctx, m.s, lockqueue.Spec{Name: name, Mode: mode})
		<-ctx.Done()
	})
}

// redisAgent starts the agent of the only server of the group "cache".
func (f *fleet) redisAgent() *machine {
	m := f.start(func(ctx context.Context, _ *machine) { <-ctx.Done() })
	p := failover.Paths("cache")
	f.node.Write(f.T, p.Conf(), string(failover.NewConf(1).Encode()))
	epoch := f.node.Write(f.T, p.Register(), string(failover.Register{State: failover.Running, Node: "a", Addr: "a:1", Session: m.s.ID()}.Encode()))
	f.node.Write(f.T, p.Node("a"), string(failover.Node{Name: "a", Session: m.s.ID()}.Encode()))
	f.node.Write(f.T, p.Stat("a"), string(failover.Stat{Role: failover.RoleMaster, Gate: "open", Epoch: epoch}.Encode()))
	return m
}

// redisSwitch leaves the group "cache" just after a planned switch from b to a. b has no link to a yet.
func (f *fleet) redisSwitch() {
	a := f.redisAgent()
	b := f.start(func(ctx context.Context, _ *machine) { <-ctx.Done() })
	p := failover.Paths("cache")
	register := failover.Register{State: failover.Running, Node: "a", Addr: "a:1", Session: a.s.ID(), Prev: "b", Cause: failover.CauseSwitch}
	f.node.Write(f.T, p.Register(), string(register.Encode()))
	f.node.Write(f.T, p.Node("b"), string(failover.Node{Name: "b", Session: b.s.ID()}.Encode()))
	f.node.Write(f.T, p.Stat("b"), string(failover.Stat{Role: failover.RoleReplica, Link: "down"}.Encode()))
}

func (f *fleet) redisReplicaIsUp() {
	f.node.Write(f.T, failover.Paths("cache").Stat("b"), string(failover.Stat{Role: failover.RoleReplica, Link: "up"}.Encode()))
}
