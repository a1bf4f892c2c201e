package interrupt

import (
	"context"
	"errors"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const group = failover.Paths("g")

// running returns a register that names the master.
func running(w *world, master string) []byte {
	return failover.Register{State: failover.Running, Node: master, Addr: master + ":1", Session: w.other.ID()}.Encode()
}

// withGroup creates a group with the master a, the replica b, and the server c, whose agent is gone.
func withGroup(w *world) {
	_, err := failover.Init(w.Context(), w.healthy, string(group), failover.NewConf(3))
	w.must(err)
	for name, id := range map[string]string{"a": w.other.ID(), "b": w.other.ID(), "c": "00112233445566778899aabbccddeeff"} {
		w.store.Set(group.Node(name), string(failover.Node{Name: name, Addr: name + ":1", Session: id}.Encode()))
	}
	w.store.Set(group.Register(), string(running(w, "a")))
}

// withAgent creates the group, and starts an agent that carries out a switch to b after delay.
func withAgent(delay time.Duration) func(w *world) {
	return func(w *world) {
		withGroup(w)
		from := w.store.Rev() + 1
		agent := w.store.Client()
		w.helpers.Go(func() {
			for cmd := range agent.Watch(w.Context(), group.Cmd(), client.From(from)) {
				if cmd.Value != nil && sleep.For(w.Context(), delay) == nil {
					// Like a real agent, it does not notice a withdrawal once it has read the command.
					w.store.Set(group.Register(), string(running(w, "b")))
					w.store.Del(group.Cmd())
				}
			}
		})
	}
}

// following returns a call that passes a Follower of the group to fn. Only fn's requests get faults.
func following(fn func(ctx context.Context, w *world, f *failover.Follower) error) func(context.Context, *world) error {
	return func(ctx context.Context, w *world) error {
		f, err := failover.Follow(w.Context(), w.faulty, string(group))
		w.must(err)
		defer f.Close()
		return fn(ctx, w, f)
	}
}

func failoverUses() []use[*world] {
	exists := func(w *world, path string) bool { return len(w.store.Files(path)) > 0 }
	isSwitched := func(w *world) bool {
		return string(w.store.Files(group.Register())[0].Value) == string(running(w, "b"))
	}
	switchToB := failover.Cmd{Verb: failover.VerbSwitch, To: "b"}
	ask := following(func(ctx context.Context, w *world, f *failover.Follower) error {
		_, err := failover.Ask(ctx, w.faulty, f, switchToB)
		return err
	})
	// The first caller gives up before the agent has written, so it withdraws its command.
	askBriefly := following(func(ctx context.Context, w *world, f *failover.Follower) error {
		if w.count++; w.count > 1 {
			return ask(ctx, w)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer time.AfterFunc(time.Second, cancel).Stop()
		_, err := failover.Ask(ctx, w.faulty, f, switchToB)
		synctest.Sleep(settling)
		if isSwitched(w) && !errors.Is(err, client.ErrUnknownOutcome) {
			w.Errorf("the master has moved, but the result is: %v", err)
		}
		return nil
	})
	return []use[*world]{
		{name: "failover:Init", call: func(ctx context.Context, w *world) error {
			_, err := failover.Init(ctx, w.faulty, string(group), failover.NewConf(3))
			return err
		}, isWritten: func(w *world) bool { return exists(w, group.Conf()) }},
		{name: "failover:SetConf", prepare: withGroup, call: func(ctx context.Context, w *world) error {
			_, err := failover.SetConf(ctx, w.faulty, string(group), func(c *failover.Conf) error {
				*c = failover.NewConf(5)
				return nil
			})
			return err
		}, isWritten: func(w *world) bool {
			c, _, err := failover.ReadConf(w.Context(), w.healthy, string(group))
			w.must(err)
			return c.Nodes == 5
		}},
		{name: "failover:Ask", prepare: withAgent(time.Second), call: ask, isWritten: isSwitched},
		{name: "failover:Ask and withdraw", quick: true, prepare: withAgent(2 * time.Second), call: askBriefly},
		{name: "failover:Remove", prepare: withGroup, call: following(func(ctx context.Context, w *world, f *failover.Follower) error {
			return failover.Remove(ctx, w.faulty, f.View(), "c")
		}), isWritten: func(w *world) bool { return !exists(w, group.Node("c")) }},
		{name: "failover:Clean", prepare: func(w *world) { w.store.Set(group.Bid(1, "a"), "{}") }, call: func(ctx context.Context, w *world) error {
			return failover.Clean(ctx, w.faulty, string(group), 2)
		}, isWritten: func(w *world) bool { return !exists(w, group.Bid(1, "a")) }},
		{name: "failover:Follow", prepare: func(w *world) { withGroup(w); countAll(w) }, call: func(ctx context.Context, w *world) error {
			f, err := failover.Follow(ctx, w.faulty, string(group))
			if err != nil {
				return err
			}
			defer f.Close()
			synctest.Wait()
			rev := w.store.Set(group.Register(), string(running(w, "b")))
			for v := f.View(); err == nil && (v.Epoch != rev || !v.Fresh); v = f.View() {
				err = sleep.For(ctx, time.Second)
			}
			return err
		}},
	}
}
