package services

import (
	"context"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// The guard stops a command shortly before its job would be lost. If the store returns just then, the
// session loses nothing, so the worker itself must give the job back.
func TestJobThatTheGuardHasStopped(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		p := sessiontest.Start(t, st)
		q, err := queue.Open(p.Client, "mail")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := q.Put(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		job, err := q.Reserve(t.Context(), p.Session)
		if err != nil {
			t.Fatal(err)
		}
		finish := func(env *cli.Env, root *cobra.Command) {
			env.Add(root, cli.Verb{Use: "finish", Args: cli.Args(), Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
				w := &worker{command: &command{env}, tries: 5}
				w.finishJob(ctx, job, session.ErrLost)
				return nil
			}})
		}
		stderr := clitest.Of(finish).Do("unused:1", "", "finish").Stderr.String()
		if m, err := q.Peek(t.Context(), queue.Ready); err != nil || m.Tries != 1 || !strings.Contains(stderr, "will be retried") {
			t.Errorf("%+v, %v; want a job with a failed try; stderr: %s", m, err, stderr)
		}
	})
}
