package cli

import (
	"context"
	"errors"
	"testing"
)

// UntilReachable returns a response of the store at once, even if it is an error.
func TestUntilReachable(t *testing.T) {
	c := New(nil, nil, nil, nil)
	calls := 0
	answer := errors.New("an answer")
	err := c.UntilReachable(context.Background(), func() error {
		calls++
		return answer
	})
	if err != answer || calls != 1 {
		t.Errorf("%v after %d calls", err, calls)
	}
}
