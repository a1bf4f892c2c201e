package failover

import "testing"

// TestRestored distinguishes restores from a busy store. The last election began at rev 100.
func TestRestored(t *testing.T) {
	const minute = 100_000_000 // what a restore adds one minute after another one
	for _, tt := range []struct {
		name                   string
		seen, record, register int64
		want                   bool
	}{
		{"no restore", 104, 105, 105, false},
		{"a restore", 104, 60 * minute, 60 * minute, true},
		{"a second restore", 104, 1_100_105, 1_100_105, true},
		{"a long election", minute, minute + 1, minute + 1, false},
		{"a late loss, then an election", minute, minute + 1, 2 * minute, false},
		{"a loss recorded during a restore", 61 * minute, 61*minute + 1, 60 * minute, true},
		{"no seen rev, a long election", 0, minute, minute, false},
		{"no seen rev, a restore", 0, 60 * minute, 60 * minute, true},
	} {
		v := View{Epoch: tt.register, Register: Register{ReplID: "r"}, History: []Hist{{Epoch: 100, SeenRev: tt.seen, Rev: tt.record}}}
		if got := v.Restored(); got != tt.want {
			t.Errorf("%s: Restored() = %t", tt.name, got)
		}
	}
}
