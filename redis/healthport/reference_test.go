package healthport

import (
	"net/http/httptest"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/reference"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// TestReference checks that docs/reference/metrics.md has the metrics of an agent.
func TestReference(t *testing.T) {
	src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	src.Change(func(v *failover.View) {
		v.Conf.Failsafe = true
		v.Nodes[0].Beat = time.Now()
	})
	scrape := httptest.NewRecorder()
	Handler(Config{Groups: []Group{{Source: src, Self: "n1"}}}).ServeHTTP(scrape, httptest.NewRequest("GET", "/metrics", nil))
	reference.Check(t, "metrics.md", "redis", reference.MetricTable(reference.Metrics(scrape.Body.String())))
}
