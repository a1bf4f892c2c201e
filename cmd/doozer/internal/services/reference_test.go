package services

import (
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/reference"
)

// TestReference checks that docs/reference/metrics.md has the metrics of once.
func TestReference(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		metrics := reference.Metrics(n.Do("", "once", "--metrics").Stdout.String())
		reference.Check(t, "metrics.md", "once", reference.MetricTable(metrics))
	})
}
