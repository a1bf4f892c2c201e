package main

import (
	"context"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
)

// Works that show how cost grows with one number. Their figures are named after the
// operation, because each work runs several operations.

// growthNames are the names of these works for -work.
var growthNames = append([]string{"grow-files", "grow-watchers", "grow-nodes", "grow-values", "grow-dirs", "grow-callers"}, scaleNames...)

// scaleNames are the works that fill the machine. -work growth leaves them out, and
// -work scale selects them.
var scaleNames = []string{"grow-programs", "grow-standbys", "grow-store", "grow-restore"}

// growthOf returns the works of a name, one for each size.
func (c *choice) growthOf(name string) []*work {
	pick := func(all, few []int) []int {
		switch {
		case c.sizes != nil:
			return c.sizes
		case c.quick:
			return few
		}
		return all
	}
	var out []*work
	switch name {
	case "grow-files":
		sizes := pick([]int{1000, 10_000, 100_000, 1_000_000}, []int{1000, 10_000, 100_000})
		out = worksForEach(sizes, "%d files", "", growFiles)
	case "grow-watchers":
		out = worksForEach(pick([]int{1, 10, 100, 1000, 10_000}, []int{1, 100, 1000}), "%d watchers", "", growWatchers)
	case "grow-nodes":
		out = worksForEach(pick([]int{1, 3, 5}, []int{1, 3, 5}), "%d nodes", "", growNodes)
		for _, w := range out {
			w.nodes, w.needsFiles = w.x, true
		}
	case "grow-values":
		out = worksForEach(pick([]int{16, 256, 4 << 10, 64 << 10, 1 << 20}, []int{16, 4 << 10, 1 << 20}), "values of %d bytes", "", growValues)
	case "grow-dirs":
		out = worksForEach(pick([]int{10, 100, 1000, 10_000, 100_000, 1_000_000}, []int{10, 1000, 100_000}), "%d entries in a directory", "", growDirs)
	case "grow-callers":
		out = worksForEach(pick([]int{1, 4, 16, 64, 256, 1000, 4000}, []int{1, 64, 1000}), "%d callers", "", growCallers)
		for _, w := range out {
			w.needsFiles = true
		}
	case "grow-store":
		out = doozerWorks(pick([]int{1_000_000, 10_000_000}, []int{100_000}), "%d small files", 1, growStore)
	case "grow-restore":
		out = doozerWorks(pick([]int{200_000, 2_000_000}, []int{20_000}), "%d files restored", 1, growRestore)
	case "grow-programs":
		out = doozerWorks(pick([]int{2000, 4000}, []int{500}), "%d programs", 3, growPrograms)
	case "grow-standbys":
		out = doozerWorks(pick([]int{2000, 4000}, []int{500}), "%d programs at standbys", 3, growStandbys)
	}
	for _, w := range out {
		w.group, w.series = name, name
	}
	return out
}

// doozerWorks returns a work for each size. Only doozer can do them, and each begins
// with a new cluster of the given number of nodes.
func doozerWorks(sizes []int, title string, nodes int, do func(context.Context, *doozer, *client.Client, *options, int) (figures, error)) []*work {
	out := worksForEach(sizes, title, "", func(s system, o *options, n int) (figures, error) {
		return recipe(func(ctx context.Context, d *doozer, c *client.Client, o *options) (figures, error) {
			return do(ctx, d, c, o, n)
		})(s, o)
	})
	for _, w := range out {
		w.nodes, w.alone = nodes, true
	}
	return out
}

// measureEach runs operations one after another on the files and merges their
// figures.
func (p *fileSet) measureEach(s system, o *options, callers, conns int, ops ...string) (figures, error) {
	all := figures{}
	for _, op := range ops {
		o.progress.note("%s", op)
		f, err := p.measure(s, o, op, callers, conns, o.duration)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", op, err)
		}
		all[op+"/s"] = f["ops/s"]
		all[op+" server µs"] = f["server µs/op"]
		all[op+" p50 ms"], all[op+" p99 ms"] = f["p50 ms"], f["p99 ms"]
	}
	return all, nil
}

// growFiles measures a store with n files, 100 in each directory.
func growFiles(s system, o *options, n int) (figures, error) {
	p := newFileSet("/load", n, o.value)
	if _, err := p.fill(s, o); err != nil {
		return nil, err
	}
	f, err := p.measureEach(s, o, 64, 16, "set", "get", "localget", "list")
	if err != nil {
		return nil, err
	}
	mem, err := usedMemory(s)
	if err != nil {
		return nil, err
	}
	disk, err := s.nodes()[0].diskUsage()
	if err != nil {
		return nil, err
	}
	f["memory MB"], f["disk MB"] = float64(mem)/1e6, float64(disk)/1e6
	lead, err := leading(s)
	if err != nil {
		return nil, err
	}
	i := (lead + 1) % len(s.nodes())
	s.nodes()[i].Kill()
	start := time.Now()
	err = restart(s, i)
	f["restart s"] = time.Since(start).Seconds()
	return f, err
}

// growWatchers measures n watches of one directory under load. Then it measures
// writes to other files while n watches with different globs are open.
func growWatchers(s system, o *options, n int) (figures, error) {
	out, err := fanout(s, o, n)
	if err != nil {
		return nil, err
	}
	delete(out, "client µs/event")
	mem, err := usedMemory(s)
	if err != nil {
		return nil, err
	}
	out["memory MB"] = float64(mem) / 1e6
	w, err := startWatchers(s, n, func(i int) string { return fmt.Sprintf("/apart/%d/%d", i%100, i) })
	if err != nil {
		return nil, err
	}
	defer w.close()
	f, err := o.loadFiles.measure(s, o, "set", 64, 16, o.duration)
	out["set elsewhere/s"], out["set elsewhere server µs"] = f["ops/s"], f["server µs/op"]
	return out, err
}

func growNodes(s system, o *options, _ int) (figures, error) {
	f, err := o.loadFiles.measureEach(s, o, 64, 16, "set", "get", "localget")
	if err != nil {
		return nil, err
	}
	one, err := o.loadFiles.measureEach(s, o, 1, 1, "set", "get")
	if err != nil {
		return nil, err
	}
	f["one caller's set p50 ms"] = one["set p50 ms"]
	f["one caller's get p50 ms"] = one["get p50 ms"]
	mem, err := usedMemory(s)
	f["memory MB"] = float64(mem) / 1e6
	return f, err
}

// maxInFlight limits the bytes that the callers of growValues write concurrently.
// There are 64 callers, and fewer for large values.
const maxInFlight = 8 << 20

// growValues measures values of n bytes. The files hold at most 64 MiB together.
func growValues(s system, o *options, n int) (figures, error) {
	keys := min(10_000, 64<<20/n)
	p := newFileSet(fmt.Sprintf("/values/%d", n), keys, n)
	if _, err := p.fill(s, o); err != nil {
		return nil, err
	}
	callers := min(64, max(4, maxInFlight/n))
	f, err := p.measureEach(s, o, callers, min(callers, 16), "set", "get", "localget")
	if err != nil {
		return nil, err
	}
	for _, op := range []string{"set", "get", "localget"} {
		f[op+" MB/s"] = f[op+"/s"] * float64(n) / 1e6
	}
	mem, err := usedMemory(s)
	f["memory MB"] = float64(mem) / 1e6
	return f, err
}

// growDirs measures a directory with n files.
func growDirs(s system, o *options, n int) (figures, error) {
	dir := fmt.Sprintf("/flat/%d", n)
	p := &fileSet{dirs: []string{dir}, value: make([]byte, o.value)}
	for i := range n {
		p.paths = append(p.paths, fmt.Sprintf("%s/%07d", dir, i))
	}
	if _, err := p.fill(s, o); err != nil {
		return nil, err
	}
	f, err := p.measureEach(s, o, 64, 16, "set", "get", "localget")
	if err != nil {
		return nil, err
	}
	// At least one list must complete within the time.
	span := max(o.duration, time.Duration(n)*20*time.Microsecond)
	l, err := p.measure(s, o, "list", 1, 1, span)
	if err != nil {
		return nil, err
	}
	f["entries listed/s"] = l["ops/s"] * float64(n)
	f["entry listed server µs"] = l["server µs/op"] / float64(n)
	f["list p50 ms"] = l["p50 ms"]
	return f, nil
}

func growCallers(s system, o *options, n int) (figures, error) {
	f, err := o.loadFiles.measureEach(s, o, n, min(n, 16), "set", "get")
	if err != nil || n < 100 {
		return f, err
	}
	g, err := o.loadFiles.measureEach(s, o, n, 100, "set", "get")
	f["set on 100/s"], f["get on 100/s"] = g["set/s"], g["get/s"]
	f["set on 100 p99 ms"], f["get on 100 p99 ms"] = g["set p99 ms"], g["get p99 ms"]
	return f, err
}
