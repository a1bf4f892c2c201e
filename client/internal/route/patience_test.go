package route

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// A client doesn't take its process's delays for the silence of a node.
func TestPatienceOfBusyProcess(t *testing.T) {
	var p Patience
	if p.RaiseIfBehind() || p.Factor() != 1 {
		t.Errorf("factor %d in an idle process, want 1", p.Factor())
	}
	var stop atomic.Bool
	var wg sync.WaitGroup
	for range 4 * behindRunnable * runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stop.Load() {
				runtime.Gosched()
			}
		})
	}
	if f := p.Factor(); f != 1 {
		t.Errorf("factor %d before a response is overdue, want 1", f)
	}
	behind := p.RaiseIfBehind()
	stop.Store(true)
	wg.Wait()
	if f := p.Factor(); !behind || f != 1<<maxPatience {
		t.Errorf("factor %d in a busy process, want %d", f, 1<<maxPatience)
	}
}
