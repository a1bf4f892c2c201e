package backoff

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestPause(t *testing.T) {
	for _, tt := range []struct {
		b    Backoff
		n    int
		want time.Duration // the pause lies between half of this and this
	}{
		{Backoff{Min: 100, Max: 1000}, 1, 100},
		{Backoff{Min: 100, Max: 1000}, 4, 800},
		{Backoff{Min: 100, Max: 1000}, 5, 1000},
		{Backoff{Min: 100, Max: math.MaxInt64}, math.MaxInt, math.MaxInt64},
		{Backoff{Min: 1000, Max: 100}, 1, 100},
		{Backoff{Max: 100}, math.MaxInt, 0},
	} {
		seen := map[time.Duration]bool{}
		for range 100 {
			d := tt.b.Pause(tt.n)
			seen[d] = true
			if d < tt.want/2 || d > tt.want {
				t.Fatalf("%+v: pause %d", tt, d)
			}
		}
		if tt.want > 0 && len(seen) < 10 {
			t.Errorf("%+v: only %d different pauses", tt, len(seen))
		}
	}
}

func TestFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Backoff{Min: time.Second, Max: time.Minute}
		for range 2 {
			if b.Left() != 0 || b.Failed() {
				t.Fatalf("before a failure: %+v", b)
			}
			for _, want := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
				d := b.Fail()
				if d < want/2 || d > want || b.Left() != d || !b.Failed() {
					t.Fatalf("pause %v, want up to %v: %+v", d, want, b)
				}
				time.Sleep(d)
				if b.Left() != 0 {
					t.Fatalf("%v left after the pause", b.Left())
				}
			}
			b.Hold(time.Hour)
			b.Hold(time.Second)
			if d := b.Fail(); d != time.Hour {
				t.Errorf("a hold of an hour was cut to %v", d)
			}
			b.Reset()
		}
	})
}
