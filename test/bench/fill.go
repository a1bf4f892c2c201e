package main

import (
	"fmt"
	"path"
	"sync/atomic"
	"time"
)

// Writers that load files, and their connections.
const fillCallers, fillConns = 1000, 100

// manyFiles returns the files of the workloads for memory and backups.
func (o *options) manyFiles() *fileSet {
	if o.many == nil {
		o.many = newFileSet("/many", o.files, o.value)
	}
	return o.many
}

// fillOnce is like fill, but does nothing after it has succeeded. It is for a batch,
// whose servers are never replaced.
func (p *fileSet) fillOnce(s system) error {
	if p.filled {
		return nil
	}
	_, err := p.fill(s)
	p.filled = err == nil
	return err
}

// fill writes every file once. The figure "gap ms" is the longest time between two
// completed writes.
func (p *fileSet) fill(s system) (figures, error) {
	n := len(p.paths)
	what := path.Dir(p.paths[0])
	cs, err := dialAll(s, min(fillConns, n))
	if err != nil {
		return nil, err
	}
	defer closeAll(cs)
	var next, last, gap atomic.Int64
	all := newCallerGroup(cs, min(fillCallers, n))
	start := time.Now()
	last.Store(all.now())
	all.start(func(c *caller) {
		began := all.now()
		for k := int(next.Add(1) - 1); k < n && all.phase.Load() != phaseDone; k = int(next.Add(1) - 1) {
			c.callStart.Store(began)
			if err := c.conn.set(c.ctx, p.paths[k], nextValue(p.size)); err != nil {
				all.abort(err)
				return
			}
			end := all.now()
			all.latency.add(time.Duration(end - began))
			storeMax(&gap, end-last.Swap(end))
			began = end
		}
		c.callStart.Store(0)
	})
	total, err := all.wait()
	if err != nil {
		return nil, fmt.Errorf("loading %s: %w", what, err)
	}
	f := latencies(total)
	f["ops/s"] = float64(n) / time.Since(start).Seconds()
	f["gap ms"] = float64(gap.Load()) / 1e6
	return f, nil
}
