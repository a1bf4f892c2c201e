package election_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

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
