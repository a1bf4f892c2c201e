package backup

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
)

// TestTimeout checks that a backup without a majority fails after --timeout, or
// after its default of 10 s.
func TestTimeout(t *testing.T) {
	for _, tt := range []struct {
		flags []string
		want  time.Duration
	}{
		{nil, 10 * time.Second},
		{[]string{"--timeout", "3s"}, 3 * time.Second},
	} {
		for _, name := range []string{"store.backup", "-"} {
			clitest.Of(Register).OnCluster(t, doozertest.Options{Nodes: 3}, func(t *testing.T, n *clitest.Node) {
				n.LoseMajority()
				if name != "-" {
					name = filepath.Join(t.TempDir(), name)
				}
				start := time.Now()
				inv := n.Do("", append([]string{"backup", name}, tt.flags...)...)
				if took := time.Since(start); inv.Status != cli.StatusError || took > tt.want || !strings.Contains(inv.Stderr.String(), "no majority") {
					t.Errorf("backup %s %q: status %d after %v, want %v; stderr %q", name, tt.flags, inv.Status, took, tt.want, &inv.Stderr)
				}
			})
		}
	}
}
