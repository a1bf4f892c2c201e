package route

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// congest makes the first stream to n wait behind a transfer that keeps moving.
func (r *rig) congest(n *testNode, l *Link) {
	n.delay.Store(delayFunc(func(stream int32, _ *doozerpb.Request) time.Duration {
		if stream == 1 {
			return never
		}
		return 0
	}))
	r.Go(func() {
		for r.ctx.Err() == nil {
			l.conn.Progress()
			time.Sleep(10 * ms)
		}
	})
}

func TestUrgentCallTakesBypass(t *testing.T) {
	withRig(t, func(r *rig) {
		l := r.link(r.nodes[0])
		r.assign(l, nil)
		r.congest(r.nodes[0], l)
		res, took := r.call(Urgent(r.ctx), l)
		if want := (Result{Outcome: pipe.Replied, Link: l, Copied: true}); res != want {
			r.t.Errorf("got %+v, want %+v", res, want)
		}
		if want := lateCheckInterval + lateAfter; took != want {
			r.t.Errorf("the call took %v, want %v", took, want)
		}
	})
}

// The next urgent call must not use a bypass that has broken unnoticed.
func TestSilentBypassIsClosed(t *testing.T) {
	withRig(t, func(r *rig) {
		bypass, err := r.openSeparate(r.ctx, r.nodes[0].Node)
		if err != nil {
			r.t.Fatal(err)
		}
		r.nodes[0].delay.Store(always(never))
		if err := r.ping(r.ctx, bypass, time.Minute); err != pipe.ErrSilent {
			r.t.Errorf("ping: %v, want %v", err, pipe.ErrSilent)
		}
	})
}

func TestCopyEndsWithOriginal(t *testing.T) {
	withRig(t, func(r *rig) {
		main, old := r.link(r.nodes[0]), r.link(r.nodes[1])
		r.assign(main, nil)
		r.nodes[0].delay.Store(always(never))
		r.nodes[1].delay.Store(always(time.Second))
		if res, _ := r.call(r.ctx, old); res != (Result{Outcome: pipe.Replied, Link: old, Copied: true}) {
			r.t.Errorf("got %+v, want the response to the original, after a copy", res)
		}
		main.Drain()
		if !isReady(main.Gone()) {
			r.t.Error("the copy is still pending")
		}
	})
}

// The node keeps up at the first probe, and hangs afterwards.
func TestProbeIsRepeated(t *testing.T) {
	for urgent, validFor := range map[bool]time.Duration{false: goodProbeLasts, true: lateCheckInterval} {
		withRig(t, func(r *rig) {
			main, old := r.link(r.nodes[0]), r.link(r.nodes[1])
			r.assign(main, nil)
			hangs := time.Now().Add(lateAfter + ms)
			r.nodes[1].delay.Store(delayFunc(func(_ int32, req *doozerpb.Request) time.Duration {
				if req.GetNop() != nil || time.Now().After(hangs) {
					return never
				}
				return 0
			}))
			ctx := r.ctx
			if urgent {
				ctx = Urgent(ctx)
			}
			res, took := r.call(ctx, old)
			if want := lateAfter + validFor + probeTimeout; res.Link != main || took != want {
				r.t.Errorf("node %s responded after %v, want main after %v", res.Link.Node.Addr, took, want)
			}
		})
	}
}
