package gate

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// TestShed: a node sheds a caller only if the node is behind, the caller's identity
// opens many streams, and the caller can wait.
func TestShed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, _ := openGate(t, quota.Limits{}, nil)
		who, behind := "x", false
		g.cfg.Identify = func(credentials.AuthInfo) access.Shown { return access.Shown{Founder: who} }
		g.behind = func() bool { return behind }
		older := peer.NewContext(t.Context(), &peer.Peer{})
		waiting := metadata.NewIncomingContext(older, metadata.Pairs(doozerpb.CanWaitHeader, "1"))
		admits := func(what string, ctx context.Context, want int) {
			t.Helper()
			admitted := 0
			for range 2 * shedRate {
				if e := g.Shed(ctx); e == nil {
					admitted++
				} else if e.Code != doozerpb.Code_OVERLOADED || e.RetryMs != 500 {
					t.Fatalf("%s: %v", what, e)
				}
			}
			if admitted != want {
				t.Errorf("%s: %d streams admitted, want %d", what, admitted, want)
			}
		}
		time.Sleep(time.Second)
		admits("a node that keeps up", waiting, 2*shedRate)
		behind = true
		admits("a node that is behind", waiting, 0)
		admits("a client that can't wait", older, 2*shedRate)
		time.Sleep(time.Second / 2)
		admits("half a second later", waiting, shedRate/2)
		who = "y"
		admits("another identity", waiting, shedRate)
	})
}

func TestProcessorsBehind(t *testing.T) {
	if processorsBehind() {
		t.Error("an idle process is behind")
	}
	var stop atomic.Bool
	var wg sync.WaitGroup
	for range 4 * shedRunnable * runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stop.Load() {
				runtime.Gosched()
			}
		})
	}
	if !processorsBehind() {
		t.Error("a process with thousands of runnable goroutines is not behind")
	}
	stop.Store(true)
	wg.Wait()
}
