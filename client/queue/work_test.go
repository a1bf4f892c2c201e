package queue

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
)

// Work ends each job according to fn's result. A job that is running when the worker
// is stopped is completed, and is not processed again.
func TestWork(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		q := open(t, p.Client)
		for _, body := range []string{"good", "bad", "buried", "last", "next"} {
			put(t, q, body)
		}
		ctx, stop := context.WithCancel(t.Context())
		calls := map[string]int{}
		err := q.BuryAfter(2, 0).Work(ctx, p.Session, 0, func(ctx context.Context, job *Job) error {
			body := string(job.Body)
			calls[body]++
			switch body {
			case "bad":
				return errors.New("no paper")
			case "buried":
				return job.Bury(ctx)
			case "last":
				stop()
				time.Sleep(time.Second)
				return ctx.Err()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		if calls["good"] != 1 || calls["bad"] != 2 || calls["buried"] != 1 || calls["last"] != 1 || calls["next"] != 0 {
			t.Error(calls)
		}
		check(t, q, Stats{Ready: 1, Buried: 2})
		if m, err := q.Peek(t.Context(), Buried); err != nil || m.Reason != "no paper" {
			t.Errorf("%+v, %v", m, err)
		}
	})
}

// A job that finishes during an outage of the store is done once the store is back.
func TestWorkDuringOutage(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		q := open(t, p.Client)
		put(t, q, "a")
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			ended <- q.Work(ctx, p.Session, 0, func(context.Context, *Job) error {
				p.Client.Fault(func(string, string) fakestore.Fault { return fakestore.LoseRequest })
				stop()
				return nil
			})
		}()
		synctest.Sleep(2 * time.Second)
		select {
		case err := <-ended:
			t.Fatalf("returned during the outage: %v", err)
		default:
		}
		p.Client.Fault(nil)
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		check(t, q, Stats{})
	})
}

// Work returns when the session is closed, and another worker gets the job.
func TestWorkAfterClose(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		q := open(t, p.Client)
		put(t, q, "a")
		err := q.Work(t.Context(), p.Session, 0, func(ctx context.Context, _ *Job) error {
			err := p.Close()
			<-ctx.Done() // until then, the job could still be completed
			return err
		})
		if !errors.Is(err, session.ErrClosed) {
			t.Error(err)
		}
		reserve(t, q, sessiontest.Start(t, st), "a", time.Minute)
	})
}

// keeperDeniedClient is a client that may not hold the lock of the keeper.
type keeperDeniedClient struct{ *fakestore.Client }

func (c keeperDeniedClient) Txn(ctx context.Context, t client.Txn) (int64, error) {
	for _, op := range t.Do {
		if strings.Contains(op.Path, "/keeper/") {
			return 0, &client.OpError{Op: "txn", Path: op.Path, Err: client.ErrDenied}
		}
	}
	return c.Client.Txn(ctx, t)
}

// A worker that can't make delayed jobs ready reports that, instead of waiting for
// them forever.
func TestKeeperIsDenied(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := keeperDeniedClient{st.Client()}
		s, err := session.Open(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := open(t, c).Reserve(ctx, s); !errors.Is(err, client.ErrDenied) || !strings.Contains(err.Error(), "/keeper/") {
			t.Error(err)
		}
	})
}
