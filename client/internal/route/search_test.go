package route

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestStagger(t *testing.T) {
	withRig(t, func(r *rig) {
		for _, n := range r.nodes {
			n.delay.Store(always(never))
		}
		r.Go(func() { (&search{r: r.Router}).race(r.ctx, r.Nodes.all) })
		open := [4]int32{1}
		for i, pause := range []time.Duration{dialStagger, slowStagger, slowStagger} {
			synctest.Sleep(pause - ms)
			r.wantOpen(open)
			synctest.Sleep(ms)
			open[i+1] = 1
			r.wantOpen(open)
		}
	})
}

// Two nodes respond at the same moment.
func TestRaceClosesTheLoser(t *testing.T) {
	for range 20 {
		withRig(t, func(r *rig) {
			r.nodes[0].delay.Store(always(2 * dialStagger))
			r.nodes[1].delay.Store(always(dialStagger))
			s := &search{r: r.Router}
			s.race(r.ctx, r.Nodes.all[:2])
			s.found.Close(errUnwanted)
			r.wantOpen([4]int32{})
		})
	}
}

func TestNearest(t *testing.T) {
	for _, tt := range []struct {
		name   string
		delays [4]time.Duration // of main's node, and of the others
		want   uint64           // 0 for none
		open   [4]int32
	}{
		{"main is nearest", [4]time.Duration{20 * ms, 30 * ms, 30 * ms, 30 * ms}, 1, [4]int32{1, 0, 0, 0}},
		{"another is nearer", [4]time.Duration{90 * ms, 30 * ms, 5 * ms, 90 * ms}, 3, [4]int32{1, 0, 1, 0}},
		{"main doesn't respond", [4]time.Duration{never, ms, ms, ms}, 0, [4]int32{1, 0, 0, 0}},
	} {
		withRig(t, func(r *rig) {
			r.nodes[0].delay.Store(always(100 * ms))
			s := &search{r: r.Router, goal: findNearest, from: r.link(r.nodes[0])}
			for i, n := range r.nodes {
				n.delay.Store(always(tt.delays[i]))
			}
			s.nearest(r.ctx)
			if got := s.found.view().ID; got != tt.want {
				r.t.Errorf("%s: found node %d, want %d", tt.name, got, tt.want)
			}
			r.wantOpen(tt.open)
		})
	}
}

// A search without a lookup keeps the addresses of the last one.
func TestResolvedNodesStay(t *testing.T) {
	withRig(t, func(r *rig) {
		r.Nodes.setResolved([]string{"192.0.2.1:8046"})
		if err := r.lookUp(); err != nil || len(r.Nodes.all) != 5 {
			r.t.Errorf("lookUp = %v, and leaves %s", err, addrsOf(r.Nodes.all))
		}
	})
}
