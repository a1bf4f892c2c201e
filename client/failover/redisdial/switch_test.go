package redisdial

import (
	"context"
	"errors"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// During a switch, a dial waits for the new master.
func TestDialDuringSwitch(t *testing.T) {
	src := viewtest.New(place(t, "n1", nil))
	src.Change(func(v *failover.View) { v.Register.State = failover.Switching })
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := New(src).Dial(ctx); !errors.Is(err, ErrNoMaster) {
		t.Errorf("got %v, want ErrNoMaster", err)
	}
}
