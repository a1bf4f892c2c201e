package archive

import (
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/internal/testutil/reference"
)

// TestReference checks that docs/reference/metrics.md has the metrics of an archiver.
func TestReference(t *testing.T) {
	registry := archiveMetrics(new(archive.Archiver), "stamp")
	scrape := httptest.NewRecorder()
	promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(scrape, httptest.NewRequest("GET", "/metrics", nil))
	reference.Check(t, "metrics.md", "archive", reference.MetricTable(reference.Metrics(scrape.Body.String())))
}
