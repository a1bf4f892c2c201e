package main

import (
	"errors"
	"fmt"
	"path"
	"sync"
	"time"
)

// operation makes one call of a caller, on the files of fo.
type operation func(c *caller, fo *fileOperation) error

// operations are what the throughput workloads can repeat, by name.
var operations = map[string]operation{
	"set": func(c *caller, fo *fileOperation) error {
		return c.conn.set(c.ctx, fo.key(c), nextValue(fo.size))
	},
	"get": func(c *caller, fo *fileOperation) error {
		return c.conn.get(c.ctx, fo.key(c))
	},
	"list": func(c *caller, fo *fileOperation) error {
		n, err := c.conn.list(c.ctx, fo.dirs[c.rand.IntN(len(fo.dirs))])
		if err == nil && n == 0 {
			err = errors.New("an empty list")
		}
		return err
	},
	"set-one": func(c *caller, fo *fileOperation) error {
		return c.conn.set(c.ctx, fo.paths[0], nextValue(fo.size))
	},
	"first":          readFirst,
	"first-changing": changeAndReadFirst,
}

// readFirst reads the first of all keys.
func readFirst(c *caller, fo *fileOperation) error {
	conn, ok := c.conn.(*etcdConn)
	if !ok {
		return errUnsupported
	}
	return conn.first(c.ctx, path.Dir(fo.dirs[0]))
}

// changeAndReadFirst is like readFirst, but first deletes a key and puts it again.
func changeAndReadFirst(c *caller, fo *fileOperation) error {
	conn, ok := c.conn.(*etcdConn)
	if !ok {
		return errUnsupported
	}
	key := fo.key(c)
	if _, err := conn.Delete(c.ctx, key); err != nil {
		return err
	}
	if err := conn.set(c.ctx, key, nextValue(fo.size)); err != nil {
		return err
	}
	return readFirst(c, fo)
}

// dirKeys is the number of files in a directory.
const dirKeys = 100

// keyPath returns the path of the i-th file. Files are spread over directories.
func keyPath(prefix string, i int) string { return fmt.Sprintf("%s/%d/%d", prefix, i/dirKeys, i) }

// fileSet is a set of files that workloads read and write.
type fileSet struct {
	paths []string
	dirs  []string // the directories with dirKeys files
	size  int      // of each value
	// filled is set by fillOnce.
	filled bool
}

// newFileSet returns a set of n files below prefix. It doesn't write them.
func newFileSet(prefix string, n, size int) *fileSet {
	p := &fileSet{size: size}
	for i := range n {
		p.paths = append(p.paths, keyPath(prefix, i))
	}
	for i := range n / dirKeys {
		p.dirs = append(p.dirs, fmt.Sprintf("%s/%d", prefix, i))
	}
	return p
}

// fileOperation is the operation that a measurement repeats, with the files that it uses.
type fileOperation struct {
	*fileSet
	call operation
}

func (fo *fileOperation) key(c *caller) string { return fo.paths[c.rand.IntN(len(fo.paths))] }

// closedLoop makes calls until the measurement is over. Each call starts when the
// previous one returns. It counts the calls that return during the measurement,
// whenever they started. Otherwise a system would lose one call of each caller, which
// is a large share for a slow system in a short measurement.
func (fo *fileOperation) closedLoop(all *callerGroup, c *caller) {
	began := all.now()
	for all.phase.Load() != phaseDone {
		c.reportStart(began)
		err := fo.call(c, fo)
		end := all.now()
		if err != nil {
			all.abort(err)
			return
		}
		if all.phase.Load() == phaseMeasure {
			all.latency.add(time.Duration(end - began))
		}
		began = end
	}
}

// throughput measures callers that share connections. Each waits for the response
// before its next call.
func throughput(s system, o *options, op string, n, conns int) (figures, error) {
	return o.loadFiles.measure(s, o, op, n, conns, o.duration)
}

// measure measures throughput on the files of p.
func (p *fileSet) measure(s system, o *options, op string, n, conns int, span time.Duration) (figures, error) {
	cs, err := dialAll(s, conns)
	if err != nil {
		return nil, err
	}
	defer closeAll(cs)
	fo := &fileOperation{fileSet: p, call: operations[op]}
	all := newCallerGroup(cs, n)
	var connected sync.WaitGroup // some clients connect in their first call
	connected.Add(n)
	all.start(func(c *caller) {
		c.reportStart(all.now())
		if err := fo.call(c, fo); err != nil {
			all.abort(err)
		}
		connected.Done()
		fo.closedLoop(all, c)
	})
	connected.Wait()
	all.sleep(o.warmup)
	defer o.startProfiles(s)()
	before := usedCPU(s)
	own := ownCPU()
	all.phase.CompareAndSwap(phaseWarmup, phaseMeasure)
	start := time.Now()
	all.sleep(span)
	all.phase.Store(phaseDone)
	took := time.Since(start)
	cpu := usedCPU(s) - before
	own = ownCPU() - own
	total, err := all.wait()
	switch {
	case err != nil:
		return nil, err
	case total.n() == 0:
		return nil, errors.New("no call ended in time")
	}
	f := latencies(total)
	f["ops/s"] = float64(total.n()) / took.Seconds()
	f["server µs/op"] = float64(cpu.Microseconds()) / float64(total.n())
	f["client µs/op"] = float64(own.Microseconds()) / float64(total.n())
	return f, nil
}

// usedCPU returns the processor time that the servers have used. Servers whose time
// is unknown count as 0.
func usedCPU(s system) time.Duration {
	var sum time.Duration
	for _, p := range s.nodes() {
		if d, err := p.cpu(); err == nil {
			sum += d
		}
	}
	return sum
}

// usedMemory returns the memory of the largest server.
func usedMemory(s system) (int64, error) {
	var most int64
	for _, p := range s.nodes() {
		if !p.Running() {
			continue
		}
		m, err := p.RSS()
		if err != nil {
			return 0, err
		}
		most = max(most, m)
	}
	return most, nil
}

// dialAll makes n connections for a load without faults.
func dialAll(s system, n int) ([]conn, error) { return dialEach(n, s.dial) }

func dialEach(n int, dial func(i int) (conn, error)) ([]conn, error) {
	var cs []conn
	for i := range n {
		c, err := dial(i)
		if err != nil {
			closeAll(cs)
			return nil, fmt.Errorf("connection %d of %d: %w", i+1, n, err)
		}
		cs = append(cs, c)
	}
	return cs, nil
}

func closeAll(cs []conn) {
	for _, c := range cs {
		c.close()
	}
}
