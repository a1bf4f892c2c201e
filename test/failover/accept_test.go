package failover

import (
	"context"
	"slices"
	"sync"
	"time"
)

// writeResult is the result of one write, by a probe or by a client.
type writeResult struct {
	sent, done time.Time
	ok         bool
}

// acceptanceLog records when each server accepted writes, based on probes every few
// milliseconds. A probe is a DEL of a missing key. Redis treats it like any write,
// but it changes nothing, not even an offset. An acceptanceLog is safe for concurrent
// use.
type acceptanceLog struct {
	mu  sync.Mutex
	all map[string][]writeResult // by server; guarded by mu
}

// probe probes a server until ctx is done.
func (a *acceptanceLog) probe(ctx context.Context, s *server, p *pacer) {
	for ; ctx.Err() == nil; p.wait(ctx, probeEvery) {
		c, err := dial(ctx, s.Addr)
		for ; err == nil || isReply(err); p.wait(ctx, probeEvery) {
			m := writeResult{sent: time.Now()}
			_, err = c.Do("DEL", "no such key")
			m.done = time.Now()
			m.ok = err == nil
			a.add(s.Name, m)
		}
		if c != nil {
			c.Close()
		}
	}
}

func (a *acceptanceLog) add(server string, m writeResult) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.all == nil {
		a.all = map[string][]writeResult{}
	}
	a.all[server] = append(a.all[server], m)
}

// addWrites adds the acknowledged writes of clients.
func (a *acceptanceLog) addWrites(writes []write) {
	for _, w := range writes {
		if w.server != "" {
			a.add(w.server, writeResult{sent: w.sent, done: w.done, ok: true})
		}
	}
}

// first returns the first server that accepted a write after t, and the time of
// that write. but names a server to ignore. It returns zero values if no other
// server did.
func (a *acceptanceLog) first(t time.Time, but string) (server string, at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, ms := range a.all {
		if name == but {
			continue
		}
		for _, m := range ms {
			if m.ok && m.done.After(t) && (server == "" || m.done.Before(at)) {
				server, at = name, m.done
			}
		}
	}
	return server, at
}

// last returns when a server last accepted a write. An empty name means any server.
func (a *acceptanceLog) last(server string) (by string, at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, ms := range a.all {
		if server != "" && name != server {
			continue
		}
		for _, m := range ms {
			if m.ok && m.done.After(at) {
				by, at = name, m.done
			}
		}
	}
	return by, at
}

// quiet is the longest gap between accepted writes for which a server still counts
// as accepting writes continuously.
const quiet = 100 * time.Millisecond

// span is a period in which a server certainly accepted writes: from the reply to
// the first write to the sending of the last one, without a rejected write in
// between.
type span struct {
	server   string
	from, to time.Time
}

func (a *acceptanceLog) spans() []span {
	a.mu.Lock()
	defer a.mu.Unlock()
	var all []span
	for name, ms := range a.all {
		ms = slices.Clone(ms)
		slices.SortFunc(ms, func(a, b writeResult) int { return a.done.Compare(b.done) })
		var run []writeResult
		end := func() {
			if len(run) > 0 {
				s := span{name, run[0].done, run[0].sent}
				for _, m := range run {
					if m.sent.After(s.to) {
						s.to = m.sent
					}
				}
				if s.to.After(s.from) {
					all = append(all, s)
				}
			}
			run = nil
		}
		for _, m := range ms {
			if !m.ok || len(run) > 0 && m.done.Sub(run[len(run)-1].done) > quiet {
				end()
			}
			if m.ok {
				run = append(run, m)
			}
		}
		end()
	}
	return all
}

// two returns how long, after t, at least two servers accepted writes at the same
// time.
func (a *acceptanceLog) two(t time.Time) time.Duration {
	type edge struct {
		at time.Time
		by int
	}
	var edges []edge
	for _, s := range a.spans() {
		if s.from.Before(t) {
			s.from = t
		}
		if s.to.After(s.from) {
			edges = append(edges, edge{s.from, 1}, edge{s.to, -1})
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return a.at.Compare(b.at) })
	n := 0
	var sum time.Duration
	for i, e := range edges {
		if n >= 2 {
			sum += e.at.Sub(edges[i-1].at)
		}
		n += e.by
	}
	return sum
}

// gap returns the longest period after t in which no server accepted a write. See
// longestGap.
func (a *acceptanceLog) gap(t, slow time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	var done []time.Time
	for _, ms := range a.all {
		for _, m := range ms {
			if m.ok && m.done.After(t) {
				done = append(done, m.done)
			}
		}
	}
	return longestGap(t, slow, done)
}

// longestGap returns the longest time between consecutive moments, starting at t.
// After slow there are few probes, so short gaps are ignored.
func longestGap(t, slow time.Time, moments []time.Time) time.Duration {
	slices.SortFunc(moments, time.Time.Compare)
	var gap time.Duration
	for _, m := range moments {
		if d := m.Sub(t); d > quiet || t.Before(slow) {
			gap = max(gap, d)
		}
		t = m
	}
	return gap
}
