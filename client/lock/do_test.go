package lock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// Do cancels fn's context when the lock is lost, and waits until fn returns.
func TestDo(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		var token int64
		err := Do(t.Context(), p.Session, "x", func(ctx context.Context, lk *Lock) error {
			token = lk.Token()
			_, err := lk.Txn(ctx, client.Txn{If: []client.Cond{client.Missing("/data")}, Do: []client.Op{client.SetOp("/data", nil)}})
			return err
		})
		if err != nil || token == 0 || len(st.Files("/lock/x/e/*")) != 0 {
			t.Error(err, token)
		}
		ours := errors.New("ours")
		returned := false
		err = Do(t.Context(), p.Session, "x", func(ctx context.Context, lk *Lock) error {
			p.Client.Cut()
			<-ctx.Done()
			if !errors.Is(context.Cause(ctx), session.ErrLost) {
				t.Error(context.Cause(ctx))
			}
			p.Client.Heal()
			time.Sleep(time.Hour)
			returned = true
			return ours
		})
		if !errors.Is(err, session.ErrLost) || !errors.Is(err, ours) || !returned {
			t.Error(err)
		}
		// If a condition of the caller's transaction fails, the lock is not lost.
		err = Do(t.Context(), p.Session, "x", func(ctx context.Context, lk *Lock) error {
			_, err := lk.Txn(ctx, client.Txn{If: []client.Cond{client.Missing("/data")}, Do: []client.Op{client.SetOp("/data", nil)}})
			return err
		})
		if !errors.Is(err, client.ErrRevMismatch) || errors.Is(err, session.ErrLost) {
			t.Error(err)
		}
	})
}

// Closing a session releases its locks.
func TestSessionClose(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		a, b := sessiontest.Start(t, st), sessiontest.Start(t, st)
		lk := acquire(t, a, "x")
		next := acquireLater(t, b, "x")
		a.Close()
		if !cancelled(lk.Context()) || !errors.Is(context.Cause(lk.Context()), session.ErrClosed) {
			t.Error(context.Cause(lk.Context()))
		}
		began := time.Now()
		<-next
		if took := time.Since(began); took > ttl/2 {
			t.Error("acquired by the next waiter after", took)
		}
		if _, err := Acquire(t.Context(), a.Session, "x"); !errors.Is(err, session.ErrClosed) {
			t.Error(err)
		}
	})
}

// The index in the error of a failed condition is its index in the caller's
// transaction, and a lost lock is reported before any failed condition.
func TestTxnConditions(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		lk := acquire(t, sessiontest.Start(t, st), "x")
		st.Set("/b", "1")
		txn := client.Txn{
			If: []client.Cond{client.Missing("/a"), client.Missing("/b")},
			Do: []client.Op{client.SetOp("/c", nil)},
		}
		for want := 1; want >= 0; want-- {
			_, err := lk.Txn(t.Context(), txn)
			mismatch, ok := errors.AsType[*client.RevMismatchError](err)
			if !ok || mismatch.Index != want || mismatch.Path != "/b" || mismatch.Present == nil {
				t.Fatalf("condition %d failed, but the error is %v: %+v", want, err, mismatch)
			}
			if text := fmt.Sprintf("lock x: txn: condition %d on /b: ", want); !strings.HasPrefix(err.Error(), text) {
				t.Errorf("error %q does not begin with %q", err, text)
			}
			txn.If = txn.If[1:]
		}
		// A directory fails for another reason than a file.
		st.Set("/dir/a", "")
		_, err := lk.Txn(t.Context(), client.Txn{If: []client.Cond{client.Missing("/a"), client.Missing("/dir")}, Do: txn.Do})
		if !errors.Is(err, client.ErrIsDir) || err.Error() != "lock x: txn: condition 1 on /dir: is a directory" {
			t.Errorf("with a directory instead of a file: %v", err)
		}
		_, err = lk.Txn(t.Context(), client.Txn{Do: []client.Op{client.SetOp("/dir", nil)}})
		if !errors.Is(err, client.ErrIsDir) || err.Error() != "lock x: txn: operation 0 on /dir: is a directory" {
			t.Errorf("a write to a directory: %v", err)
		}
		txn.If = []client.Cond{client.Missing("/b")}
		st.Del(lk.Path())
		if _, err := lk.Txn(t.Context(), txn); !errors.Is(err, session.ErrLost) {
			t.Errorf("after the loss of the lock: %v", err)
		}
	})
}
