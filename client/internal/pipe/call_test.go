package pipe

import (
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
)

func TestTimeline(t *testing.T) {
	at := func(epoch uint64, history string) Timeline {
		return TimelineOf(&doozerpb.Header{Epoch: epoch, History: []byte(history)})
	}
	for _, c := range []struct {
		a, b Timeline
		want int
	}{
		{0, 0, 0}, {at(1, "abcd"), at(1, "abcd"), 0}, {0, at(1, "abcd"), 0}, {at(1, ""), at(1, "abcd"), 0},
		{at(1, "abcd"), at(2, "abcc"), -1}, {at(1, ""), at(2, ""), -1}, {at(5, "abcd"), at(5, "abce"), -1}, {at(0, "abcd"), at(0, "abce"), 0},
	} {
		if got, back := c.a.Compare(c.b), c.b.Compare(c.a); got != c.want || back != -c.want {
			t.Errorf("%x and %x: %d and %d, want %d", c.a, c.b, got, back, c.want)
		}
	}
	if e := at(7, "abcd").Epoch(); e != 7 {
		t.Errorf("epoch %d", e)
	}
}
