package cli

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Limits of the metrics port.
const (
	// scrapeTimeout closes a connection that is idle, or slow to send or read.
	scrapeTimeout = 10 * time.Second
	// maxScrapes is the maximum number of concurrent requests. Further ones get 503.
	maxScrapes = 4
)

// ServeMetrics serves /metrics at addr until stop is called.
func ServeMetrics(registry *prometheus.Registry, addr string) (stop func(), err error) {
	lis, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("--web: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes}))
	s := &http.Server{Handler: mux, ReadTimeout: scrapeTimeout, WriteTimeout: scrapeTimeout}
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Serve(lis) }) // it retries temporary errors, so it runs until Close
	return func() {
		_ = s.Close() // the process is about to exit
		wg.Wait()
	}, nil
}
