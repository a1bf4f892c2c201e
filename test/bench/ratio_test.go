package main

import "testing"

func TestRatio(t *testing.T) {
	tests := []struct {
		name, figure string
		ours, theirs []float64
		want         string
	}{
		{"drift cancels out", "ops/s", []float64{105, 210, 420}, []float64{100, 200, 400}, "1.05 (1.05–1.05)"},
		// The margin is a factor of 2^(4.303/√3).
		{"noise", "ops/s", []float64{1, 2, 4}, []float64{1, 1, 1}, "2.00 (0.36–11.2)"},
		{"lower is better", "peak MB", []float64{200}, []float64{100}, "**0.50**"},
		{"a loss within the noise", "ops/s", []float64{1, 1, 1}, []float64{1, 2, 4}, "0.50 (0.09–2.80)"},
		{"failed", "ops/s", []float64{1}, nil, "–"},
		{"zero", "time ms", []float64{0}, []float64{1}, "–"},
	}
	for _, tt := range tests {
		if got := newRatio(tt.figure, tt.ours, tt.theirs).format(short); got != tt.want {
			t.Errorf("%s: ratio of %v to %v = %s, want %s", tt.name, tt.ours, tt.theirs, got, tt.want)
		}
	}
}
