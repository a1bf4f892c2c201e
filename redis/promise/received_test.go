package promise

import (
	"errors"
	"log/slog"
	"testing"
)

// TestReport checks that only a lasting failure of rehearsals counts as a problem.
func TestReport(t *testing.T) {
	for _, tt := range []struct {
		results string // + is a success, and - a failure
		problem bool
	}{
		{"+---", false},
		{"---+---", false},
		{"+----", true},
		{"----+", false},
	} {
		s := &receivedPromises{cfg: &Config{Logger: slog.New(slog.DiscardHandler)}}
		for _, result := range tt.results {
			if result == '+' {
				s.report(nil)
			} else {
				s.report(errors.New("no answer"))
			}
		}
		if got := s.problem(); (got != "") != tt.problem {
			t.Errorf("after %s, the problem is %q", tt.results, got)
		}
	}
}
