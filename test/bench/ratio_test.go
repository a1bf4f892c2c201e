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
		if got := newRatio(tt.figure, tt.ours, tt.theirs).format(threeDigits); got != tt.want {
			t.Errorf("%s: ratio of %v to %v = %s, want %s", tt.name, tt.ours, tt.theirs, got, tt.want)
		}
	}
}

func TestRatioSummary(t *testing.T) {
	for r, want := range map[ratio]string{
		{3.7, 0.12, 110}:   "no clear difference",
		{0.56, 0.28, 1.1}:  "no clear difference",
		{1.7, 1.04, 2.7}:   "no clear difference",
		{1.6, 1.1, 2.4}:    "1.6 (1.1–2.4)",
		{0.73, 0.70, 0.77}: "**0.73** (0.70–0.77)",
		{mean: 2}:          "2.0",
		{}:                 "–",
	} {
		if got := r.summary(rounded); got != want {
			t.Errorf("summary of %v = %s, want %s", r, got, want)
		}
	}
}
