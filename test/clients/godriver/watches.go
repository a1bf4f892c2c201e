package main

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/registry"
)

var errTimeout = errors.New("no update in time")

// watch is a sequence of responses. It lasts until its context is cancelled.
type watch struct {
	results chan result
	waitMs  *int64
	latest  atomic.Pointer[response] // only of a watch that follows
}

type result struct {
	resp response
	err  error
}

// watch performs the verbs that create a watch.
func (d *driver) watch(ctx context.Context, c *client.Client, req request) error {
	w := &watch{results: make(chan result), waitMs: req.WaitMs}
	d.objects.Store(req.ID, w)
	switch req.Do {
	case "follow-service":
		go forward(w, registry.Watch(ctx, c, req.Name), describeInstances)
	case "follow-leader":
		go forward(w, election.Observe(ctx, c, req.Name), func(l election.Leader) response {
			return response{"leader": l.Value, "token": l.Term}
		})
	default:
		go forward(w, c.WatchSteps(ctx, req.Glob, client.Snapshot()), files{}.apply)
	}
	if req.Do == "watch" {
		return nil
	}
	first := <-w.results
	w.latest.Store(&first.resp)
	go func() {
		for r := range w.results {
			w.latest.Store(&r.resp)
		}
	}()
	return first.err
}

// forward passes the elements of seq to w.
func forward[T any](w *watch, seq iter.Seq2[T, error], describe func(T) response) {
	defer close(w.results)
	for v, err := range seq {
		w.results <- result{describe(v), err}
	}
}

// next waits for the next element.
func (w *watch) next() (response, error) {
	var timeout <-chan time.Time
	if w.waitMs != nil {
		timeout = time.After(milliseconds(*w.waitMs))
	}
	select {
	case r := <-w.results:
		return r.resp, r.err
	case <-timeout:
		return nil, errTimeout
	}
}

func (w *watch) view() response { return maps.Clone(*w.latest.Load()) }

// files is a copy of the files that match a glob.
type files map[string][]byte

func (f files) apply(step client.Step) response {
	changed := []string{}
	for _, e := range step.Events {
		changed = append(changed, e.Path)
		if e.Del {
			delete(f, e.Path)
		} else {
			f[e.Path] = e.Value
		}
	}
	return response{"files": maps.Clone(f), "changed": changed}
}

func describeInstances(instances []registry.Instance) response {
	list := []string{}
	for _, in := range instances {
		text := in.Addr
		for _, key := range slices.Sorted(maps.Keys(in.Meta)) {
			text += ";" + key + "=" + in.Meta[key]
		}
		list = append(list, text)
	}
	return response{"instances": list}
}
