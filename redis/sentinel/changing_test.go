package sentinel

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

// TestChanging checks in which states a request for the master waits.
func TestChanging(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(v *failover.View, master *failover.Stat)
		want   bool
	}{
		{"running", func(_ *failover.View, s *failover.Stat) { s.Gate = "open" }, false},
		{"no register", func(v *failover.View, _ *failover.Stat) { *v = failover.View{} }, false},
		{"electing", func(v *failover.View, _ *failover.Stat) { v.Register.State = failover.Electing }, true},
		{"switching", func(v *failover.View, _ *failover.Stat) { v.Register.State = failover.Switching }, true},
		{"no report in this epoch", func(_ *failover.View, s *failover.Stat) { s.Gate, s.Epoch = "open", 1 }, true},
		{"the gate is not open yet", func(_ *failover.View, s *failover.Stat) { s.Gate = "closed" }, true},
		{"the gate stays closed", func(_ *failover.View, s *failover.Stat) { s.Gate, s.Note = "closed", "MISCONF" }, false},
	} {
		v := three().View()
		tt.change(&v, &v.Nodes[0].Stat)
		if got := changing(v); got != tt.want {
			t.Errorf("%s: %t", tt.name, got)
		}
	}
}

// TestUnannounced checks that clients don't learn of a replica with replica-announced no.
func TestUnannounced(t *testing.T) {
	src := three()
	src.Change(func(v *failover.View) { v.Nodes[1].Unannounced = true })
	w := dial(t, serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}}))
	w.send(cmd("SENTINEL replicas g1") + cmd("PING"))
	if got := readTo(t, w, "+PONG\r\n"); strings.Contains(got, "10.0.0.2") || !strings.Contains(got, "fd00::3") {
		t.Errorf("got %q", got)
	}
}
