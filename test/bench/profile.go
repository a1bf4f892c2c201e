package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"sync"
)

// startProfiles profiles doozer's nodes, this process and the pools until stop is
// called, if o.profiles is set. The files in that directory are:
//
//	leader.cpu.N, followerI.cpu.N   processor time in the N-th second; pprof merges them
//	leader.heap, followerI.heap     the heap at the end, after a collection
//	load.cpu, load.heap             this process, which has the callers' clients
//	programs.cpu, programs.heap     the first process of a pool
//
// A missing profile is reported, but doesn't fail the workload. stop is idempotent.
func (o *options) startProfiles(s system, pools ...*programPool) (stop func()) {
	d, ok := s.(*doozer)
	if port, isPort := s.(*doozerEtcd); isPort {
		d, ok = &port.doozer, true
	}
	if o.profiles == "" || !ok {
		return func() {}
	}
	report := func(err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, "bench: profile:", err)
		}
	}
	// The profiles of an earlier round must not be merged with these.
	old, _ := filepath.Glob(filepath.Join(o.profiles, "*.cpu.*"))
	for _, file := range old {
		report(os.Remove(file))
	}
	report(os.MkdirAll(o.profiles, 0o755))
	leader, err := awaitLeader(d)
	report(err)
	done := make(chan struct{})
	var nodes sync.WaitGroup
	for i, addr := range d.webAddrs {
		name := fmt.Sprint("follower", i)
		if i == leader {
			name = "leader"
		}
		if !d.keys { // with keys, profiles need an administrator's key
			nodes.Go(func() { report(profileNode(addr, filepath.Join(o.profiles, name), done)) })
		}
	}
	own := &ownProfile{}
	report(own.start(filepath.Join(o.profiles, "load")))
	for _, pool := range pools {
		report(pool.first().run("profile " + filepath.Join(o.profiles, "programs")))
	}
	return sync.OnceFunc(func() {
		close(done)
		report(own.stop())
		for _, pool := range pools {
			report(pool.first().run("profiled"))
		}
		nodes.Wait()
	})
}

// profileNode saves profiles of the node with the web port addr until done is closed.
// The length of a profile must be known when it starts, so each takes one second.
func profileNode(addr, prefix string, done <-chan struct{}) error {
	c := newHTTPConn("http://" + addr + "/debug/pprof/")
	defer c.close()
	save := func(path, file string) error {
		ctx, cancel := context.WithTimeout(context.Background(), callLimit)
		defer cancel()
		data, err := c.do(ctx, "GET", path, nil)
		if err != nil {
			return err
		}
		return os.WriteFile(file, data, 0o644)
	}
	for n := 0; ; n++ {
		if err := save("profile?seconds=1", fmt.Sprintf("%s.cpu.%03d", prefix, n)); err != nil {
			return err
		}
		select {
		case <-done:
			return save("heap?gc=1", prefix+".heap")
		default:
		}
	}
}

// ownProfile writes the profiles of this process to prefix.cpu and prefix.heap.
type ownProfile struct {
	prefix string
	cpu    *os.File
}

func (p *ownProfile) start(prefix string) (err error) {
	p.prefix = prefix
	if p.cpu, err = os.Create(prefix + ".cpu"); err != nil {
		return err
	}
	return pprof.StartCPUProfile(p.cpu)
}

func (p *ownProfile) stop() error {
	pprof.StopCPUProfile()
	if err := p.cpu.Close(); err != nil {
		return err
	}
	heap, err := os.Create(p.prefix + ".heap")
	if err != nil {
		return err
	}
	runtime.GC()
	return errors.Join(pprof.WriteHeapProfile(heap), heap.Close())
}
