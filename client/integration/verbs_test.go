package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

func mustSet(t *testing.T, cl *client.Client, path, value string, opts ...client.WriteOption) int64 {
	t.Helper()
	rev, err := cl.Set(t.Context(), path, []byte(value), opts...)
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

// awaitMembers waits until all nodes vote and have registered their addresses.
func awaitMembers(t *testing.T, c *doozertest.Cluster) {
	t.Helper()
	cl := c.Client()
	pending := func(m client.Member) bool { return !m.Voter || m.Addr == "" }
	poll.Until(t, "all nodes are members", func() bool {
		members, err := cl.Members(t.Context())
		return err == nil && len(members) == len(c.Nodes()) && !slices.ContainsFunc(members, pending)
	})
}

func TestVerbs(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		awaitMembers(t, c)
		cl := c.Client()
		ctx := t.Context()
		rev := mustSet(t, cl, "/a/b", "one", client.Message("why"))
		f, err := cl.Get(ctx, "/a/b")
		if err != nil || string(f.Value) != "one" || f.Rev != rev {
			t.Fatalf("get = %+v, %v", f, err)
		}
		poll.Until(t, "a local read returns the write", func() bool {
			f, err := cl.Get(ctx, "/a/b", client.Local())
			return err == nil && f.Rev == rev
		})
		info, err := cl.Stat(ctx, "/a/b")
		if err != nil || info.Len != 3 || info.Rev != rev {
			t.Fatalf("stat = %+v, %v", info, err)
		}
		rev2, err := cl.Txn(ctx, client.Txn{
			If: []client.Cond{client.Unchanged("/a/b", rev), client.Missing("/c")},
			Do: []client.Op{client.SetOp("/c", nil), client.DelOp("/a/b")},
		})
		if err != nil || rev2 <= rev {
			t.Fatalf("txn = %d, %v", rev2, err)
		}
		if got, err := cl.Rev(ctx); err != nil || got < rev2 {
			t.Fatalf("rev = %d, %v", got, err)
		}
		if _, err := cl.Del(ctx, "/c"); err != nil {
			t.Fatal(err)
		}
		if err := cl.Nop(ctx); err != nil {
			t.Fatal(err)
		}
		self, err := cl.Self(ctx)
		if err != nil || self.Version == "" || self.Node == 0 || self.Leader == 0 {
			t.Fatalf("self = %+v, %v", self, err)
		}
		if m, err := cl.Members(ctx); err != nil || len(m) != 3 {
			t.Fatalf("members = %+v, %v", m, err)
		}
		if cl.Epoch() != 1 || len(cl.ClusterID()) != 16 {
			t.Fatalf("epoch %d, cluster %x", cl.Epoch(), cl.ClusterID())
		}
	})
}

func TestErrorTexts(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		ctx := t.Context()
		rev := mustSet(t, cl, "/a/b", "one")
		for _, test := range []struct {
			call func() error
			is   error
			text string
		}{
			{func() error { _, err := cl.Get(ctx, "/x"); return err }, client.ErrNotExist, "get /x: no such file or directory"},
			{func() error { _, err := cl.Set(ctx, "/a/b", nil, client.IfRev(1)); return err }, client.ErrRevMismatch,
				fmt.Sprintf("set /a/b: revision mismatch: the file is at rev %d", rev)},
			{func() error { _, err := cl.Set(ctx, "/n", nil, client.IfRev(1)); return err }, client.ErrRevMismatch,
				"set /n: revision mismatch: there is no file"},
			{func() error {
				_, err := cl.Txn(ctx, client.Txn{If: []client.Cond{client.Missing("/q"), client.Missing("/a/b")}})
				return err
			}, client.ErrRevMismatch,
				fmt.Sprintf("txn: condition 1 on /a/b: revision mismatch: the file is at rev %d", rev)},
			{func() error { _, err := cl.Set(ctx, "/big", make([]byte, 16<<20)); return err }, client.ErrTooLarge,
				"set /big: too large: the request has 16777227 bytes, the limit is 16777216"},
			{func() error { _, err := cl.Get(ctx, "/\xff"); return err }, client.ErrBadPath, `get "/\xff": bad path: text that is not UTF-8`},
		} {
			err := test.call()
			if !errors.Is(err, test.is) || err.Error() != test.text {
				t.Errorf("error %q, want %q", err, test.text)
			}
		}
		var m *client.RevMismatchError
		_, err := cl.Txn(ctx, client.Txn{If: []client.Cond{client.Missing("/a/b")}})
		if !errors.As(err, &m) || m.Path != "/a/b" || m.Rev != rev || m.Present == nil || string(m.Present.Value) != "one" {
			t.Errorf("mismatch = %+v", m)
		}
	})
}

// Globs that no node could accept are rejected immediately instead of being sent to
// one node after another.
func TestBadGlobs(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		ctx := t.Context()
		for _, glob := range []string{"", "/\xff"} {
			var errs []error
			for _, err := range cl.Walk(ctx, glob) {
				errs = append(errs, err)
			}
			for _, err := range cl.Log(ctx, glob) {
				errs = append(errs, err)
			}
			for _, err := range cl.Watch(ctx, glob) {
				errs = append(errs, err)
			}
			_, err := cl.Wait(ctx, glob, 1)
			errs = append(errs, err)
			if len(errs) != 4 {
				t.Errorf("%q: %v", glob, errs)
			}
			for _, err := range errs {
				if !errors.Is(err, client.ErrBadGlob) {
					t.Errorf("%q: %v", glob, err)
				}
			}
		}
		if _, err := cl.List(ctx, ""); !errors.Is(err, client.ErrBadPath) {
			t.Error(err)
		}
	})
}

func TestStatus(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		awaitMembers(t, c)
		leader := c.Leader()
		nodes := c.Nodes()
		cl := openAt(t, c, leader)
		dead := nodes[(slices.Index(nodes, leader)+1)%3]
		dead.Crash()
		list, err := cl.Status(t.Context())
		if err != nil || len(list) != 3 {
			t.Fatalf("Status = %+v, %v; want three nodes", list, err)
		}
		for i, s := range list {
			alive := nodes[i] != dead
			if s.Addr != nodes[i].Addr() || s.Reachable != alive || (s.Err == nil) != alive {
				t.Errorf("node %d is %+v, want address %s and reachable %t", i, s, nodes[i].Addr(), alive)
			}
			if nodes[i] == leader && (s.Role != client.RoleLeader || len(s.Members) != 3) {
				t.Errorf("node %d is %+v, want the leader of three members", i, s)
			}
		}
	})
}

// Close stops a Status call even if a node is silent.
func TestStatusEndsWithTheClient(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		mustSet(t, cl, "/x", "1")
		c.Leader().Freeze()
		got := make(chan error)
		go func() {
			_, err := cl.Status(context.Background())
			got <- err
		}()
		cl.Close()
		if err := <-got; !errors.Is(err, client.ErrClosed) {
			t.Errorf("status = %v", err)
		}
	})
}

// The client rejects incomplete conditions, because a node might execute the
// request without a condition.
func TestIncompleteConditions(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		old := mustSet(t, cl, "/a", "1")
		rev := mustSet(t, cl, "/a", "2")
		do := []client.Op{client.SetOp("/a", []byte("overwritten"))}
		for name, call := range map[string]func() error{
			"a rev without a kind": func() error {
				_, err := cl.Txn(t.Context(), client.Txn{If: []client.Cond{{Path: "/a", Rev: old}}, Do: do})
				return err
			},
			"an unknown kind": func() error {
				_, err := cl.Txn(t.Context(), client.Txn{If: []client.Cond{client.Unchanged("/a", rev), {Path: "/a", Rev: old, Kind: 7}}, Do: do})
				return err
			},
			"a negative kind": func() error {
				_, err := cl.Txn(t.Context(), client.Txn{If: []client.Cond{{Path: "/a", Kind: -1}}, Do: do})
				return err
			},
			"await": func() error {
				_, err := cl.Await(t.Context(), client.Await{Glob: "/b", Before: 1, If: []client.Cond{{Path: "/a", Rev: old}}})
				return err
			},
			"set": func() error {
				_, err := cl.Set(t.Context(), "/a", nil, client.IfMissing(), client.IfRev(1<<40))
				return err
			},
			"del": func() error { _, err := cl.Del(t.Context(), "/a", client.IfRev(1<<40), client.IfMissing()); return err },
		} {
			var op *client.OpError
			if err := call(); !errors.Is(err, client.ErrBadRequest) || !errors.As(err, &op) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if f, err := cl.Get(t.Context(), "/a"); err != nil || string(f.Value) != "2" || f.Rev != rev {
			t.Errorf("the file is %q at rev %d, %v", f.Value, f.Rev, err)
		}
	})
}

// Exists requires that the file exists.
func TestExists(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		var none *client.RevMismatchError
		if _, err := cl.Set(t.Context(), "/a", nil, client.IfExists()); !errors.As(err, &none) || none.Rev != 0 {
			t.Errorf("set of a missing file: %v", err)
		}
		mustSet(t, cl, "/a", "1")
		if _, err := cl.Set(t.Context(), "/a", []byte("2"), client.IfExists()); err != nil {
			t.Errorf("set of a file: %v", err)
		}
		if _, err := cl.Txn(t.Context(), client.Txn{If: []client.Cond{client.Exists("/a")}, Do: []client.Op{client.SetOp("/b", nil)}}); err != nil {
			t.Errorf("txn: %v", err)
		}
		_, err := cl.Txn(t.Context(), client.Txn{If: []client.Cond{client.Exists("/a"), client.Exists("/c")}, Do: []client.Op{client.SetOp("/b", nil)}})
		if !errors.As(err, &none) || none.Index != 1 {
			t.Errorf("txn on a missing file: %v", err)
		}
	})
}

func TestAwait(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		a, b := mustSet(t, cl, "/l/a", ""), mustSet(t, cl, "/l/b", "")
		own := mustSet(t, cl, "/l/c", "")
		got, err := cl.Await(t.Context(), client.Await{Glob: "/l/*", Before: own, For: time.Second, If: []client.Cond{client.Unchanged("/l/c", own)}})
		if err != nil || got.Rev < own || got.Newest == nil || got.Newest.Path != "/l/b" || got.Newest.Rev != b || !got.Waited {
			t.Errorf("await = %+v, %v", got, err)
		}
		if got, err := cl.Await(t.Context(), client.Await{Glob: "/l/*", Before: a}); err != nil || got.Newest != nil || got.Waited {
			t.Errorf("await = %+v, %v", got, err)
		}
		var mismatch *client.RevMismatchError
		_, err = cl.Await(t.Context(), client.Await{Glob: "/l/*", Before: own, If: []client.Cond{client.Unchanged("/l/c", own), client.Missing("/l/a")}})
		if !errors.As(err, &mismatch) || mismatch.Index != 1 {
			t.Errorf("await = %v", err)
		}
	})
}

// If a call's context is already done, the error says so and names no node.
func TestContextIsAlreadyDone(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		mustSet(t, cl, "/x", "")
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		expired, cancel := context.WithDeadline(t.Context(), time.Now())
		defer cancel()
		for ctx, want := range map[context.Context]error{canceled: context.Canceled, expired: context.DeadlineExceeded} {
			for name, call := range map[string]func() error{
				"open": func() error {
					_, err := client.Open(ctx, c.URI(), client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
					return err
				},
				"get": func() error { _, err := cl.Get(ctx, "/x"); return err },
				"set": func() error { _, err := cl.Set(ctx, "/x", nil); return err },
				"log": func() (err error) {
					for _, err = range cl.Log(ctx, "/x") {
					}
					return err
				},
				"wait":   func() error { _, err := cl.Wait(ctx, "/x", 0); return err },
				"status": func() error { _, err := cl.Status(ctx); return err },
				"backup": func() error { return cl.Backup(ctx, io.Discard) },
			} {
				err := call()
				if op, ok := errors.AsType[*client.OpError](err); !ok || op.Err != want {
					t.Errorf("%s: error %q, want only %q", name, err, want)
				}
			}
		}
	})
}

// This test makes more calls than can be in flight, with values that fill batches.
// Each call must get its own response.
func TestManyCallers(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client(client.WithTimeout(time.Minute))
		big := make([]byte, 100<<10)
		for i := range 10 {
			mustSet(t, cl, fmt.Sprintf("/k/%d", i), fmt.Sprint(i))
		}
		var wg sync.WaitGroup
		for i := range 4096 + 500 { // the limit of pending calls, and more
			wg.Go(func() {
				if i%50 == 0 {
					mustSet(t, cl, "/big", string(big))
				}
				f, err := cl.Get(context.Background(), fmt.Sprintf("/k/%d", i%10))
				if err != nil || string(f.Value) != fmt.Sprint(i%10) {
					t.Errorf("get = %+v, %v", f, err)
				}
			})
		}
		wg.Wait()
	})
}

func TestWatchStart(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		w := cl.Watcher("/x")
		defer w.Close()
		if err := w.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		rev := mustSet(t, cl, "/x", "1")
		ev, err := w.Next(t.Context())
		if err != nil || ev.Rev != rev || string(ev.Value) != "1" || ev.More {
			t.Errorf("event %+v, %v", ev, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := w.Next(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("next = %v", err)
		}
		mustSet(t, cl, "/x", "2")
		if ev, err = w.Next(t.Context()); err != nil || string(ev.Value) != "2" {
			t.Errorf("a canceled Next broke the watcher: %+v, %v", ev, err)
		}
		w.Close()
		if _, err := w.Next(t.Context()); !errors.Is(err, client.ErrClosed) {
			t.Errorf("next after close = %v", err)
		}
	})
}

// If WatchSteps fails, the error is the last element.
func TestWatchStepsEnd(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		cl := c.Client()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n := 0
		for _, err := range cl.WatchSteps(ctx, "/a/*", client.Snapshot()) {
			n++
			if n == 1 {
				cancel()
			} else if !errors.Is(err, context.Canceled) {
				t.Errorf("step %d: %v", n, err)
			}
		}
		if n != 2 {
			t.Errorf("%d steps", n)
		}
	})
}
