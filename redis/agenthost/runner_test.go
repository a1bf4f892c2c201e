package agenthost

import (
	"log/slog"
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/redistest"
)

// TestChangedOutlivesAgent checks that those that wait for a change of the view see
// the changes of the agent that replaces a stopped one.
func TestChangedOutlivesAgent(t *testing.T) {
	t.Parallel()
	store := fakestore.New()
	r := newSupervisor(config(t, store, "g", redistest.Start(t, redistest.Fence)), slog.New(slog.DiscardHandler))
	r.cfg.Store = store.Client()
	for range 2 {
		changed := r.Changed()
		stop := make(chan struct{})
		stopped := make(chan error)
		r.cfg.Step = func(act policy.Action) error { <-stop; return agent.ErrTaken } // stops the agent
		go func() { stopped <- r.run(t.Context()) }()
		<-changed
		changed = r.Changed()
		close(stop)
		if err := <-stopped; err == nil {
			t.Error("the agent was not stopped")
		}
		<-changed
	}
}
