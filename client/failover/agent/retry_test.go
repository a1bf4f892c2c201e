package agent

import (
	"errors"
	"testing"
)

// TestFailures checks that the pauses between attempts grow up to a limit, and that
// an error is news only once.
func TestFailures(t *testing.T) {
	t.Parallel()
	var f failures
	for i := range 20 {
		pause, news := f.add(errors.New("x"))
		limit := min(retryAfter<<i, retryMax)
		if pause < limit/2 || pause > limit || news != (i == 0) || f.persist() != (i+1 >= tellAfter) {
			t.Errorf("failure %d: pause %v, news %t, persists %t", i+1, pause, news, f.persist())
		}
	}
	f.clear()
	if pause, news := f.add(errors.New("x")); pause > retryAfter || !news {
		t.Errorf("after a success: pause %v, news %t", pause, news)
	}
}
