package gate

import (
	"context"
	"runtime"
	"runtime/metrics"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"google.golang.org/grpc/metadata"
)

// A client opens a Do stream before anything else, and then registers, starts its
// watches and repeats its pending calls. When thousands arrive at once, this work
// delays the heartbeats of the clients that are already there. So a node that has
// fallen behind asks new clients to come back later.
const (
	// shedRate is the number of new streams per second, and their burst, that each
	// identity may open however busy the node is. So a single program is never shed,
	// and one identity can't lock out another.
	shedRate = 500
	// shedRunnable is the number of goroutines per processor that wait to run on a
	// node that has fallen behind.
	shedRunnable = 500
	// shedPause is the minimum time after which a client should come back.
	shedPause = 500 * time.Millisecond
)

// Shed returns an error if the caller should open its Do stream later. It sheds only
// callers that declare that they wait; others would fail.
func (g *Gate) Shed(ctx context.Context) *doozerpb.Error {
	if len(metadata.ValueFromIncomingContext(ctx, doozerpb.CanWaitHeader)) == 0 {
		return nil
	}
	identity := g.cfg.Machine.Permit(g.Caller(ctx)).Identity()
	pacer, _ := g.arrivals.LoadOrStore(identity, new(quota.Pacer))
	if pacer.(*quota.Pacer).Delay(int64(time.Since(g.started)), shedRate) == 0 || !g.behind() {
		return nil
	}
	e := wire.Overloaded("the node is busy, and many clients are connecting")
	e.RetryMs = uint32(shedPause.Milliseconds())
	return e
}

// processorsBehind reports whether more than shedRunnable goroutines wait for each
// processor.
func processorsBehind() bool {
	s := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(s)
	return s[0].Value.Kind() == metrics.KindUint64 && s[0].Value.Uint64() > uint64(shedRunnable*runtime.GOMAXPROCS(0))
}
