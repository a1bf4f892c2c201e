package interrupt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/client/undo"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

func clusterUses() []use[*clusterWorld] {
	return slices.Concat(writeUses(), readUses(), memberUses(), ringUses(), undoUses())
}

func (w *clusterWorld) set(path, value string) int64 {
	rev, err := w.healthy.Set(w.Context(), path, []byte(value))
	w.must(err)
	return rev
}

// get returns the value of a file, or "" if it is missing.
func (w *clusterWorld) get(path string) string {
	f, err := w.healthy.Get(w.Context(), path)
	if !errors.Is(err, client.ErrNotExist) {
		w.must(err)
	}
	return string(f.Value)
}

// errorOf drops the first result of a call.
func errorOf[T any](_ T, err error) error { return err }

// expectAll reads seq to its end. It returns seq's error, or an error if seq has not n elements.
func expectAll[T any](n int, seq iter.Seq2[T, error]) error {
	for _, err := range seq {
		if err != nil {
			return err
		}
		n--
	}
	if n != 0 {
		return fmt.Errorf("%d elements are missing", n)
	}
	return nil
}

func withFiles(w *clusterWorld) {
	w.count = int(w.set("/d/a", "1"))
	w.set("/d/b", "1")
}

func writeUses() []use[*clusterWorld] {
	// writes returns a row whose call changes /d/a once, to the value want.
	writes := func(name, want string, call func(ctx context.Context, db *client.Client) (int64, error)) use[*clusterWorld] {
		return use[*clusterWorld]{
			name: "client:" + name, prepare: withFiles,
			call:      func(ctx context.Context, w *clusterWorld) error { return errorOf(call(ctx, w.faulty)) },
			isWritten: func(w *clusterWorld) bool { return w.get("/d/a") == want },
			check: func(w *clusterWorld, _ error) {
				if got := w.get("/d/a"); got != "1" && got != want {
					w.Errorf("the value is %q", got)
				}
			},
		}
	}
	return []use[*clusterWorld]{
		writes("Set", "2", func(ctx context.Context, db *client.Client) (int64, error) { return db.Set(ctx, "/d/a", []byte("2")) }),
		writes("Del", "", func(ctx context.Context, db *client.Client) (int64, error) { return db.Del(ctx, "/d/a") }),
		writes("Txn", "2", func(ctx context.Context, db *client.Client) (int64, error) {
			return db.Txn(ctx, client.Txn{Do: []client.Op{client.DelOp("/d/b"), client.SetOp("/d/a", []byte("2"))}})
		}),
		writes("Update", "1+", func(ctx context.Context, db *client.Client) (int64, error) {
			return db.Update(ctx, "/d/a", func(f client.File) ([]byte, error) { return append(f.Value, '+'), nil })
		}),
	}
}

func readUses() []use[*clusterWorld] {
	reads := func(name string, waits bool, call func(ctx context.Context, w *clusterWorld) error) use[*clusterWorld] {
		return use[*clusterWorld]{name: "client:" + name, prepare: withFiles, waits: waits, call: call}
	}
	return []use[*clusterWorld]{
		reads("Open", false, func(ctx context.Context, w *clusterWorld) error {
			db, err := client.Open(ctx, w.cluster.URI(), w.dialOption())
			if err != nil {
				return err
			}
			return errors.Join(errorOf(db.Rev(ctx)), db.Close())
		}),
		reads("Get, Stat and List", false, func(ctx context.Context, w *clusterWorld) error {
			return errors.Join(errorOf(w.faulty.Get(ctx, "/d/a")), errorOf(w.faulty.Stat(ctx, "/d")), errorOf(w.faulty.List(ctx, "/d")))
		}),
		reads("Walk", false, func(ctx context.Context, w *clusterWorld) error { return expectAll(2, w.faulty.Walk(ctx, "/d/*")) }),
		reads("Log", true, func(ctx context.Context, w *clusterWorld) error { return expectAll(2, w.faulty.Log(ctx, "/d/*")) }),
		reads("Wait", true, func(ctx context.Context, w *clusterWorld) error {
			return errorOf(w.faulty.Wait(ctx, "/d/b", int64(w.count)))
		}),
		reads("Watch", true, func(ctx context.Context, w *clusterWorld) error {
			return twoOf(w.faulty.Watch(ctx, "/d/*", client.Snapshot()))
		}),
		reads("Await", false, func(ctx context.Context, w *clusterWorld) error {
			return errorOf(w.faulty.Await(ctx, client.Await{Glob: "/d/*", Before: int64(w.count)}))
		}),
		reads("Members and Status", false, func(ctx context.Context, w *clusterWorld) error {
			return errors.Join(errorOf(w.faulty.Members(ctx)), errorOf(w.faulty.Status(ctx)))
		}),
		reads("Backup", false, func(ctx context.Context, w *clusterWorld) error { return w.faulty.Backup(ctx, io.Discard) }),
	}
}

// voters returns the names of the voting members in order, as one word. Standbys follow after a plus.
func (w *clusterWorld) voters() string {
	members, err := w.healthy.Members(w.Context())
	w.must(err)
	var voters, standbys []string
	for _, m := range members {
		if m.Voter {
			voters = append(voters, m.Name)
		} else {
			standbys = append(standbys, m.Name)
		}
	}
	slices.Sort(voters)
	slices.Sort(standbys)
	return strings.Join(voters, "") + "+" + strings.Join(standbys, "")
}

func memberUses() []use[*clusterWorld] {
	// changes returns a row that begins with the voter a and the given standbys, and ends with want. The
	// rows differ only in the content of their last request, so the second tier has only the first.
	changes := func(name string, wish client.MembersWish, want string, standbys ...string) use[*clusterWorld] {
		return use[*clusterWorld]{
			name: "client:WishMembers " + name, long: wish.Remove == "",
			prepare: func(w *clusterWorld) {
				w.must(errorOf(w.healthy.WishMembers(w.Context(), client.MembersWish{Size: 1})))
				for _, name := range standbys {
					w.cluster.Join(name)
				}
			},
			call: func(ctx context.Context, w *clusterWorld) error { return errorOf(w.faulty.WishMembers(ctx, wish)) },
			isWritten: func(w *clusterWorld) bool {
				time.Sleep(callLimit) // a change that was not requested has no state to wait for
				return w.voters() == want
			},
		}
	}
	return []use[*clusterWorld]{
		changes("remove", client.MembersWish{Remove: "b"}, "a+", "b"),
		changes("swap", client.MembersWish{Out: "a", In: "b"}, "b+a", "b"),
		changes("size", client.MembersWish{Size: 3}, "abc+", "b", "c"),
	}
}

func ringUses() []use[*clusterWorld] {
	add := func(name string) func(*ring.File) error {
		return func(f *ring.File) error { return f.Add(name, ring.Spec{Addr: name + ":1"}) }
	}
	create := func(ctx context.Context, db *client.Client) error {
		f := &ring.File{Algo: ring.HRW}
		return errors.Join(add("first")(f), errorOf(ring.Create(ctx, db, "r", f)))
	}
	withRing := func(w *clusterWorld) { w.must(create(w.Context(), w.healthy)) }
	has := func(name string) func(w *clusterWorld) bool {
		return func(w *clusterWorld) bool { return strings.Contains(w.get(ring.Dir+"/r"), name+":1") }
	}
	return []use[*clusterWorld]{
		{name: "ring:Create", isWritten: has("first"), call: func(ctx context.Context, w *clusterWorld) error { return create(ctx, w.faulty) }},
		{name: "ring:Edit", prepare: withRing, isWritten: has("second"), call: func(ctx context.Context, w *clusterWorld) error {
			return errorOf(ring.Edit(ctx, w.faulty, "r", add("second")))
		}},
		{name: "ring:Open", prepare: withRing, waits: true, call: func(ctx context.Context, w *clusterWorld) error {
			live, err := ring.Open(ctx, w.faulty, "r", ring.Config{})
			if err != nil {
				return err
			}
			defer live.Close()
			w.count++
			var epoch int64
			for epoch == 0 && err == nil { // the healthy client fails while the nodes are down
				epoch, _ = ring.Edit(w.Context(), w.healthy, "r", add(fmt.Sprint("n", w.count, time.Now().Unix())))
				err = sleep.For(ctx, time.Microsecond)
			}
			return errors.Join(err, errorOf(live.Wait(ctx, epoch)))
		}},
	}
}

func undoUses() []use[*clusterWorld] {
	// The bad change rewrites one file, deletes one and creates one.
	withBadChange := func(w *clusterWorld) {
		withFiles(w)
		rev, err := w.healthy.Txn(w.Context(), client.Txn{Do: []client.Op{
			client.SetOp("/d/a", []byte("bad")), client.DelOp("/d/b"), client.SetOp("/d/c", []byte("bad")),
		}})
		w.must(err)
		w.count = int(rev)
	}
	isUndone := func(w *clusterWorld) bool {
		files := w.get("/d/a") + "," + w.get("/d/b") + "," + w.get("/d/c")
		if files != "1,1," && files != "bad,,bad" {
			w.Errorf("only a part is undone: %s", files)
		}
		return files == "1,1,"
	}
	// If the history does not arrive, the planner reports its own timeout.
	planner := undo.Planner{Timeout: callLimit}
	// carriesOut returns a call that makes a plan and carries it out. No failed read may change the plan.
	carriesOut := func(plan func(ctx context.Context, now tree.StateAt, bad int64) (undo.Result, error)) func(context.Context, *clusterWorld) error {
		return func(ctx context.Context, w *clusterWorld) error {
			rev, err := w.faulty.Rev(ctx)
			if err != nil {
				return err
			}
			result, err := plan(ctx, tree.StateAt{DB: w.faulty, Rev: rev}, int64(w.count))
			if err != nil {
				return err
			}
			if len(result.Plan) != 3 || len(result.Notes) > 0 {
				w.Errorf("the plan has %d steps, and the notes %v", len(result.Plan), result.Notes)
			}
			return errorOf(result.Do(ctx, w.faulty, tree.Operation{Name: "undo"}))
		}
	}
	return []use[*clusterWorld]{
		{name: "undo:Undo", prepare: withBadChange, isWritten: isUndone, sentinel: context.DeadlineExceeded,
			call: carriesOut(func(ctx context.Context, now tree.StateAt, bad int64) (undo.Result, error) {
				u, err := planner.Undo(ctx, now, tree.Revs{bad}, undo.Options{AllParts: true})
				return u.Result, err
			})},
		{name: "undo:Revert", prepare: withBadChange, isWritten: isUndone, sentinel: context.DeadlineExceeded,
			call: carriesOut(func(ctx context.Context, now tree.StateAt, bad int64) (undo.Result, error) {
				r, err := planner.Revert(ctx, "/d", tree.StateAt{DB: now.DB, Rev: bad - 1}, now)
				if err != nil {
					return undo.Result{}, err
				}
				return r.Result, errorOf(r.Overwritten(ctx))
			})},
	}
}
