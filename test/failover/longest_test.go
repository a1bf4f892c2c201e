package failover

import (
	"testing"
	"time"
)

func TestLongest(t *testing.T) {
	at := func(ms ...int64) (all []time.Time) {
		for _, m := range ms {
			all = append(all, time.UnixMilli(m))
		}
		return all
	}
	for _, tt := range []struct {
		name  string
		acked []time.Time
		since int64
		want  time.Duration
	}{
		{"nothing acknowledged", nil, 10, 0},
		{"a gap before the fault does not count", at(0, 50, 60, 65), 55, 10 * time.Millisecond},
		{"the gap with the fault counts completely", at(0, 5, 10, 80, 85), 12, 70 * time.Millisecond},
		{"the longest of several", at(0, 20, 60, 70), 10, 40 * time.Millisecond},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := longest(tt.acked, time.UnixMilli(tt.since)); got != tt.want {
				t.Errorf("%v, want %v", got, tt.want)
			}
		})
	}
}

func TestWritingTime(t *testing.T) {
	var writes []write
	for _, ms := range []int64{0, 100, 300, 5000, 5050} {
		writes = append(writes, write{done: time.UnixMilli(ms)})
	}
	writes = append(writes, write{done: time.UnixMilli(5100), stuck: true})
	if got, want := writingTime(writes, false), 350*time.Millisecond; got != want {
		t.Errorf("%v, want %v", got, want)
	}
	if got := writingTime(writes, true); got != 0 {
		t.Errorf("a single write takes %v, want 0", got)
	}
}
