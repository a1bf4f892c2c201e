package main

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// histogram counts latencies of up to an hour, with a precision of 1%. It is safe
// for concurrent use.
type histogram struct {
	mu     sync.Mutex
	counts *hdrhistogram.Histogram // guarded by mu
}

func newHistogram() *histogram {
	return &histogram{counts: hdrhistogram.New(1, int64(time.Hour), 2)}
}

func (h *histogram) add(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_ = h.counts.RecordValue(int64(min(max(d, 0), time.Hour))) // the value is always in range
}

func (h *histogram) n() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts.TotalCount()
}

// quantile returns the latency that the fraction q of the calls does not exceed.
func (h *histogram) quantile(q float64) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Duration(h.counts.ValueAtQuantile(100 * q))
}

// latencies returns the figures that all workloads with many calls have in common.
func latencies(h *histogram) figures {
	return figures{
		"p50 ms": ms(h.quantile(0.5)), "p90 ms": ms(h.quantile(0.9)), "p99 ms": ms(h.quantile(0.99)),
		"p99.9 ms": ms(h.quantile(0.999)), "p99.99 ms": ms(h.quantile(0.9999)), "max ms": ms(h.quantile(1)),
	}
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
