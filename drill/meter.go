package drill

import (
	"slices"
	"sync"
	"time"
)

// sampleEvery is the interval between samples. Progress reports use a multiple of
// it.
const sampleEvery = 100 * time.Millisecond

// meter collects the results of each interval. Its methods are safe for concurrent
// use.
type meter struct {
	start time.Time

	mu        sync.Mutex
	ok        []time.Duration // latencies in this interval; guarded by mu
	failed    int             // guarded by mu
	samples   []Sample        // guarded by mu
	recent    []time.Duration // latencies in the last second, oldest interval first; guarded by mu
	lens      []int           // number of latencies in recent for each interval; guarded by mu
	lastWrite time.Time       // guarded by mu
	state     Progress        // guarded by mu
	hasLoad   bool            // guarded by mu
}

func newMeter() *meter { return &meter{start: time.Now()} }

func (m *meter) now() time.Duration { return time.Since(m.start) }

// count adds one operation.
func (m *meter) count(ok, write bool, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !ok {
		m.failed++
		return
	}
	m.ok = append(m.ok, took)
	if write {
		m.lastWrite = time.Now()
	}
}

// setDrill sets the name of the current drill, and whether there is load.
func (m *meter) setDrill(name string, loaded bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.Drill = name
	m.hasLoad = loaded
	m.lastWrite = time.Now()
}

func (m *meter) setFault(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.Fault = what
}

// finished adds the checks of a run.
func (m *meter) finished(r Run) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.Runs++
	for _, c := range r.Checks {
		if c.OK {
			m.state.Checks++
		} else {
			m.state.Failed++
		}
	}
}

// sample finishes an interval and returns the current progress.
func (m *meter) sample() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	const second = int(time.Second / sampleEvery)
	l := latency(m.ok)
	s := Sample{At: m.now(), OK: len(m.ok), Failed: m.failed, P50: l.P50, P99: l.P99, Max: l.Max}
	if m.hasLoad {
		m.samples = append(m.samples, s)
	}
	m.recent = append(m.recent, m.ok...)
	m.lens = append(m.lens, len(m.ok))
	if len(m.lens) > second {
		m.recent = slices.Clone(m.recent[m.lens[0]:])
		m.lens = m.lens[1:]
	}
	m.ok, m.failed = nil, 0
	p := m.state
	p.At = s.At
	p.Rate = float64(len(m.recent))
	p.P99 = latency(m.recent).P99
	if gap := time.Since(m.lastWrite); m.hasLoad && gap > 2*sampleEvery {
		p.Outage = gap
	}
	return p
}

func (m *meter) allSamples() []Sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.samples
}

// latency returns the percentiles of a set of latencies.
func latency(all []time.Duration) Latency {
	if len(all) == 0 {
		return Latency{}
	}
	s := slices.Sorted(slices.Values(all))
	at := func(fraction float64) time.Duration { return s[min(len(s)-1, int(fraction*float64(len(s))))] }
	return Latency{P50: at(0.5), P99: at(0.99), Max: s[len(s)-1]}
}
