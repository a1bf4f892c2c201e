package membership

import (
	"fmt"
	"testing"
	"time"
)

func TestMedianOffset(t *testing.T) {
	const s, year = time.Second, 365 * 24 * time.Hour
	for _, tt := range []struct {
		offsets  []time.Duration // the first one is this node's own
		median   time.Duration
		agreeing int
	}{
		{[]time.Duration{0}, 0, 1},
		{[]time.Duration{0, 0, 0}, 0, 3},
		{[]time.Duration{0, -year, -year - s}, -year, 2},
		{[]time.Duration{0, year, year}, year, 2},
		{[]time.Duration{0, 0, year}, 0, 2},
		{[]time.Duration{0, 0, -year}, 0, 2},
		{[]time.Duration{0, -year}, -year, 1},
		{[]time.Duration{0, year}, 0, 1},
		{[]time.Duration{0, -year, year}, 0, 1},
		{[]time.Duration{0, -year, -year, -year, 0}, -year, 3},
	} {
		name := fmt.Sprint(tt.offsets)
		if median, agreeing := medianOffset(tt.offsets); median != tt.median || agreeing != tt.agreeing {
			t.Errorf("%s: %v, %d agree; want %v, %d", name, median, agreeing, tt.median, tt.agreeing)
		}
	}
}
