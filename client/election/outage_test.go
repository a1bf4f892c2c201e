package election_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
)

// The leader's call fails long before its session could expire.
func TestRunOutlastsOutage(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client(client.WithTimeout(time.Second))
		s, err := session.Open(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		write := func(ctx context.Context, l *election.Leadership) error {
			_, err := l.Set(ctx, "/tick", nil)
			return err
		}
		read := func(ctx context.Context, _ *election.Leadership) error {
			_, err := db.Get(ctx, "/tick")
			return fmt.Errorf("read the tick: %w", err)
		}
		wait := func(ctx context.Context, _ *election.Leadership) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := db.Wait(ctx, "/reply", 0)
			return err
		}
		resign := func(ctx context.Context, l *election.Leadership) error { return l.Resign(ctx) }
		timeOut := func(context.Context, *election.Leadership) error { return context.DeadlineExceeded }
		errSecond := errors.New("a second term")
		for _, tt := range []struct {
			name   string
			outage time.Duration
			call   func(context.Context, *election.Leadership) error
			want   error
		}{
			{"write", 1500 * time.Millisecond, write, errSecond},
			{"write", 30 * time.Second, write, errSecond},
			{"read", 5 * time.Second, read, errSecond},
			{"read", 1500 * time.Millisecond, read, errSecond},
			{"Wait", 1500 * time.Millisecond, wait, errSecond},
			{"Resign", 5 * time.Second, resign, client.ErrUnknownOutcome},
			{"call to another system", 5 * time.Second, timeOut, context.DeadlineExceeded},
		} {
			terms := 0
			err := election.Run(t.Context(), s, "job", "me", func(ctx context.Context, l *election.Leadership) error {
				terms++
				if terms > 1 {
					return errSecond
				}
				c.CutClients()
				time.AfterFunc(tt.outage, c.Heal)
				return tt.call(ctx, l)
			})
			if !errors.Is(err, tt.want) {
				t.Errorf("Run with a failed %s in an outage of %v = %v, want %v", tt.name, tt.outage, err, tt.want)
			}
		}
		c.Heal()
	})
}

// The cluster is healthy, so a second term would only repeat the timeout.
func TestRunReturnsTimeoutOfWait(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		db := c.Client()
		s, err := session.Open(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		rev, err := db.Set(t.Context(), "/request", nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, call := range map[string]func(context.Context) error{
			"Wait": func(ctx context.Context) error {
				_, err := db.Wait(ctx, "/reply", rev)
				return err
			},
			"Await": func(ctx context.Context) error {
				_, err := db.Await(ctx, client.Await{Glob: "/request", Before: rev + 1, For: time.Minute})
				return cmp.Or(err, context.DeadlineExceeded)
			},
			"Campaign": func(ctx context.Context) error {
				_, err := election.Campaign(ctx, s, "job", "rival")
				return err
			},
			"Get at a future rev": func(ctx context.Context) error {
				_, err := db.Get(ctx, "/reply", client.AtRev(rev+1000))
				return err
			},
			"Get after the deadline": func(ctx context.Context) error {
				<-ctx.Done()
				_, err := db.Get(ctx, "/reply")
				return err
			},
			"function of Update": func(ctx context.Context) error {
				_, err := db.Update(ctx, "/reply", func(client.File) ([]byte, error) { return nil, context.DeadlineExceeded })
				return err
			},
		} {
			terms := 0
			err := election.Run(t.Context(), s, "job", "me", func(ctx context.Context, _ *election.Leadership) error {
				terms++
				if terms > 1 {
					return errors.New("a second term")
				}
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				return call(ctx)
			})
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: Run = %v, want the timeout", name, err)
			}
		}
	})
}

// The error of a client without a key also matches a timeout, but observers must not wait for ever.
func TestObserveEndsAtDenial(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		db, err := client.Open(t.Context(), c.Nodes()[0].Addr(), client.WithoutWait(), client.WithDialOptions(grpc.WithContextDialer(c.Dial)))
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer time.AfterFunc(time.Minute, cancel).Stop()
		for _, err := range election.Observe(ctx, db, "job") {
			if !errors.Is(err, client.ErrDenied) || ctx.Err() != nil {
				t.Errorf("Observe yields %v, want a denial within a minute", err)
			}
		}
	})
}
