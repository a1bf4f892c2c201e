package drill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/registry"
	hashring "github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/drill/testbed"
)

// sampleApp is a program that uses the store during a restore, for example to hold
// a lock or to maintain a copy of a directory.
type sampleApp struct {
	name string // name of its check
	// changeStore makes changes after the backup.
	changeStore func()
	// verify returns how the program detected the restore, or an error if it did
	// not recover.
	verify func() (string, error)
}

const (
	// appDir is the directory for the files of the sample apps. The word "told", here and in the
	// names of their locks and services, is only a name.
	appDir = "/told"
	// appTTL is the TTL of the sessions. Entries of a dead program remain that
	// long.
	appTTL = 3 * time.Second
	// appRecoveryLimit bounds the time until a sampleApp recovers. Only a bug exceeds
	// it.
	appRecoveryLimit = 20 * time.Second
)

func (env *runEnv) startApps() []sampleApp {
	return []sampleApp{env.watchApp(), env.lockApp(), env.electionApp(), env.flagsApp(), env.registryApp(), env.ringApp()}
}

func (env *runEnv) newClient() *client.Client {
	cl := env.cluster.Client()
	env.appClients = append(env.appClients, cl)
	return cl
}

// background calls fn on a new goroutine. end cancels the context of fn and waits
// until fn returns. The end of the run does the same.
func (env *runEnv) background(fn func(ctx context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { fn(ctx) })
	end = func() { cancel(); running.Wait() }
	env.cluster.TB().Cleanup(end)
	return end
}

// newSession opens a session with its own client. The session is closed at the end
// of the run.
func (env *runEnv) newSession() (*session.Session, *client.Client) {
	cl := env.newClient()
	s, err := session.Open(env.ctx, cl, session.TTL(appTTL))
	env.noError(err)
	env.cluster.TB().Cleanup(func() { s.Close() })
	return s, cl
}

// poll waits until problem returns "". After appRecoveryLimit it returns an error with
// the last problem.
func poll(problem func() string) error {
	last, ok := testbed.Poll(appRecoveryLimit, func() (bool, string) {
		p := problem()
		return p == "", p
	})
	if !ok {
		return fmt.Errorf("after %v: %s", appRecoveryLimit, last)
	}
	return nil
}

// watchApp maintains a copy of a directory with a watch.
func (env *runEnv) watchApp() sampleApp {
	cl := env.newClient()
	set := func(name, value string) { env.must(cl.Set(env.ctx, appDir+"/"+name, []byte(value))) }
	set("kept", "before")
	set("changed", "before")
	set("deleted", "before")
	var mu sync.Mutex   // guards the variables below
	var events []string // since the resync
	copied := map[string]string{}
	env.background(func(ctx context.Context) {
		resynced := client.Resynced(func(from, to int64) {
			mu.Lock()
			defer mu.Unlock()
			events = []string{fmt.Sprintf("RESYNC from rev %d to %d", from, to)}
		})
		for ev, err := range cl.Watch(ctx, appDir+"/*", client.Snapshot(), resynced) {
			mu.Lock()
			switch {
			case err != nil:
				events = append(events, err.Error())
			case ev.Del:
				delete(copied, ev.Path)
				events = append(events, "del "+ev.Path)
			default:
				copied[ev.Path] = string(ev.Value)
				events = append(events, "set "+ev.Path)
			}
			mu.Unlock()
		}
	})
	return sampleApp{
		name: "watch",
		changeStore: func() {
			set("changed", "lost")
			set("new", "lost")
			env.must(cl.Del(env.ctx, appDir+"/deleted"))
		},
		verify: func() (string, error) {
			want := map[string]string{}
			for _, name := range []string{"kept", "changed", "deleted"} {
				want[appDir+"/"+name] = "before"
			}
			err := poll(func() string {
				mu.Lock()
				defer mu.Unlock()
				if !maps.Equal(copied, want) || !strings.HasPrefix(events[0], "RESYNC") {
					return fmt.Sprintf("its copy is %v, the store has %v; events: %s", copied, want, strings.Join(events, ", "))
				}
				return ""
			})
			mu.Lock()
			defer mu.Unlock()
			return strings.Join(events, ", "), err
		},
	}
}

// lockApp holds two locks. The backup has only one of them.
func (env *runEnv) lockApp() sampleApp {
	s, _ := env.newSession()
	take := func(name string) *lock.Lock {
		l, err := lock.Acquire(env.ctx, s, "told/"+name)
		env.noError(err)
		return l
	}
	locks := []*lock.Lock{take("early")}
	return sampleApp{
		name:        "locks",
		changeStore: func() { locks = append(locks, take("late")) },
		verify: func() (string, error) {
			var lines []string
			for _, l := range locks {
				ctx, cancel := context.WithTimeout(env.ctx, appRecoveryLimit)
				defer cancel()
				if err := poll(func() string {
					if l.Valid() || l.Context().Err() == nil {
						return l.Name() + " is still held"
					}
					return ""
				}); err != nil {
					return "", err
				}
				cause := context.Cause(l.Context())
				if _, err := l.Set(ctx, appDir+"/kept", nil); !errors.Is(cause, session.ErrLost) || !errors.Is(err, session.ErrLost) {
					return "", fmt.Errorf("%s was lost with error %v, and a write with it returned %v; want %v for both", l.Name(), cause, err, session.ErrLost)
				}
				again, err := lock.Acquire(ctx, s, l.Name())
				if err != nil {
					return "", fmt.Errorf("acquire it again: %w", err)
				}
				if again.Token() <= l.Token() {
					return "", fmt.Errorf("the token of %s was %d and is now %d", l.Name(), l.Token(), again.Token())
				}
				lines = append(lines, fmt.Sprintf("%s: %v; acquired again, and its token rose from %d to %d", l.Name(), cause, l.Token(), again.Token()))
			}
			return strings.Join(lines, "; "), nil
		},
	}
}

// electionApp leads an election, which another client observes.
func (env *runEnv) electionApp() sampleApp {
	s, _ := env.newSession()
	observer := env.newClient()
	var mu sync.Mutex // guards the variables below
	var terms []int64
	var ends []error
	var observed election.Leader
	env.background(func(ctx context.Context) {
		_ = election.Run(ctx, s, "told/leader", "me", func(ctx context.Context, l *election.Leadership) error {
			mu.Lock()
			terms = append(terms, l.Term())
			mu.Unlock()
			<-ctx.Done()
			mu.Lock()
			ends = append(ends, context.Cause(ctx))
			mu.Unlock()
			return nil
		})
	})
	env.background(func(ctx context.Context) {
		for l, err := range election.Observe(ctx, observer, "told/leader") {
			if err == nil {
				mu.Lock()
				observed = l
				mu.Unlock()
			}
		}
	})
	return sampleApp{
		name:        "leader",
		changeStore: func() {},
		verify: func() (string, error) {
			err := poll(func() string {
				mu.Lock()
				defer mu.Unlock()
				if n := len(terms); n < 2 || len(ends) != n-1 || !errors.Is(ends[0], session.ErrLost) ||
					observed.Term != terms[n-1] || !slices.IsSorted(terms) {
					return fmt.Sprintf("it led in the terms %v, which ended with the errors %v; an observer sees term %d", terms, ends, observed.Term)
				}
				return ""
			})
			if err != nil {
				return "", err
			}
			mu.Lock()
			defer mu.Unlock()
			return fmt.Sprintf("%v; it leads again, and its term rose from %d to %d, also for an observer", ends[0], terms[0], terms[len(terms)-1]), nil
		},
	}
}

// flagsApp keeps flags in memory.
func (env *runEnv) flagsApp() sampleApp {
	cl := env.newClient()
	set := func(name, value string) { env.must(cl.Set(env.ctx, flags.Dir+"/"+name, []byte(value))) }
	set("changed", "before")
	f, err := flags.Open(env.ctx, cl, "told", flags.Config{TTL: appTTL})
	env.noError(err)
	env.cluster.TB().Cleanup(func() { f.Close() })
	changed, added := f.String("changed", "none"), f.String("added", "none")
	return sampleApp{
		name:        "flags",
		changeStore: func() { set("changed", "lost"); set("added", "lost") },
		verify: func() (string, error) {
			return "a changed flag has its value from the backup again, and an added flag has its default", poll(func() string {
				if a, b := changed.Get(), added.Get(); a != "before" || b != "none" || !f.Connected() {
					return fmt.Sprintf("the flags are %q and %q, connected %v; want \"before\" and \"none\"", a, b, f.Connected())
				}
				return ""
			})
		},
	}
}

// registryApp watches a service. One of its instances dies with the old
// cluster, and another one joins after the backup.
func (env *runEnv) registryApp() sampleApp {
	join := func(addr string) *client.Client {
		s, cl := env.newSession()
		if _, err := registry.Join(env.ctx, s, "told", registry.Instance{Addr: addr}); err != nil {
			env.cluster.TB().Fatalf("%v", err)
		}
		return cl
	}
	dies := join("dies:1") // the oldest instance, which monitors all others
	join("lives:1")
	observer := env.newClient()
	var mu sync.Mutex // guards addrs
	var addrs []string
	env.background(func(ctx context.Context) {
		for set, err := range registry.Watch(ctx, observer, "told") {
			if err != nil {
				return
			}
			mu.Lock()
			addrs = addrs[:0]
			for _, in := range set {
				addrs = append(addrs, in.Addr)
			}
			mu.Unlock()
		}
	})
	return sampleApp{
		name: "registry",
		changeStore: func() {
			join("joins:1")
			dies.Close() // its session can't be closed anymore and must expire
			env.appClients = slices.DeleteFunc(env.appClients, func(cl *client.Client) bool { return cl == dies })
		},
		verify: func() (string, error) {
			want := []string{"joins:1", "lives:1"}
			return "all live instances have joined again, and no others are listed", poll(func() string {
				mu.Lock()
				defer mu.Unlock()
				if !slices.Equal(addrs, want) {
					return fmt.Sprintf("it lists %v, but the live instances are %v", addrs, want)
				}
				return ""
			})
		},
	}
}

// ringApp follows a ring that gets a new node after the backup.
func (env *runEnv) ringApp() sampleApp {
	cl := env.newClient()
	f := &hashring.File{}
	err := f.Add("one", hashring.Spec{Addr: "one:1"})
	if err == nil {
		_, err = hashring.Create(env.ctx, cl, "told", f)
	}
	var live *hashring.Live
	if err == nil {
		live, err = hashring.Open(env.ctx, cl, "told", hashring.Config{})
	}
	env.noError(err)
	env.cluster.TB().Cleanup(func() { live.Close() })
	before := live.Epoch()
	return sampleApp{
		name: "ring",
		changeStore: func() {
			env.must(hashring.Edit(env.ctx, cl, "told", func(f *hashring.File) error { return f.Add("lost", hashring.Spec{Addr: "lost:1"}) }))
			env.await("the ring has its new node", func() bool { return live.Ring().Node("lost") != nil })
		},
		verify: func() (string, error) {
			err := poll(func() string {
				if r := live.Ring(); r.Node("lost") != nil || r.Node("one") == nil || r.Epoch() <= before || live.Status().Err != nil {
					return fmt.Sprintf("it has %v at epoch %d, status %+v; the store has only node one", r.Nodes(), r.Epoch(), live.Status())
				}
				return ""
			})
			return fmt.Sprintf("it has the nodes of the backup, and its epoch rose from %d to %d", before, live.Epoch()), err
		},
	}
}
