package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
)

// programsArg as the first argument makes the process a part of a pool.
const programsArg = "-programs"

// watchedFile is the file that all programs watch.
const watchedFile = "/crowd"

// A process starts startWidth programs at a time.
const startWidth = 32

// program stands for a user's program: it has its own client and connections.
type program struct {
	index  int
	client *client.Client
	etcd   *clientv3.Client // replaces client in a pool of etcd's clients
	lost   <-chan struct{}  // closed when its session misses a deadline; nil without one
}

// programSet has the programs of one process of a programPool.
type programSet struct {
	target string
	list   []program
	// ctx is canceled when a watch fails.
	ctx  context.Context
	fail context.CancelCauseFunc
	// events counts the changes that the programs have received. reached gets a
	// token each time all programs have received one more.
	events  atomic.Int64
	reached chan struct{}
}

// runPrograms is the main function of a process of a pool. It reads commands from
// standard input, one in each line, and responds to each with "ok". Unlike the load,
// the process collects garbage as any Go program does, because its memory is measured.
func runPrograms(target, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	ps := &programSet{target: target, list: make([]program, n), reached: make(chan struct{}, 1)}
	ps.ctx, ps.fail = context.WithCancelCause(context.Background())
	watch, openSession := ps.watch, ps.openSession
	if strings.HasPrefix(target, etcdScheme) {
		watch, openSession = ps.watchEtcd, ps.openLease
	}
	var arg string // of the current command
	var profile ownProfile
	commands := map[string]func() error{
		"watch":    func() error { return ps.each(watch) },
		"session":  func() error { return ps.each(openSession) },
		"await":    ps.awaitChange,
		"check":    ps.check,
		"profile":  func() error { return profile.start(arg) },
		"profiled": profile.stop,
	}
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		var name string
		name, arg, _ = strings.Cut(in.Text(), " ")
		if err := commands[name](); err != nil {
			fmt.Println(strings.ReplaceAll(err.Error(), "\n", " "))
			return err
		}
		fmt.Println("ok")
	}
	return in.Err()
}

// each calls fn for every program, with up to startWidth calls at a time.
func (ps *programSet) each(fn func(*program) error) error {
	var g errgroup.Group
	g.SetLimit(startWidth)
	for i := range ps.list {
		ps.list[i].index = i
		g.Go(func() error { return fn(&ps.list[i]) })
	}
	return g.Wait()
}

// watch opens p's client, and returns when p has the current value of watchedFile.
func (ps *programSet) watch(p *program) (err error) {
	if p.client, err = client.Open(ps.ctx, ps.target); err != nil {
		return err
	}
	w := p.client.Watcher(watchedFile, client.Snapshot())
	if _, err := w.Next(ps.ctx); err != nil {
		return err
	}
	go func() {
		for {
			if _, err := w.Next(ps.ctx); err != nil {
				ps.fail(err)
				return
			}
			ps.received()
		}
	}()
	return nil
}

// received counts a change that a program has received.
func (ps *programSet) received() {
	if ps.events.Add(1)%int64(len(ps.list)) == 0 {
		ps.reached <- struct{}{}
	}
}

func (ps *programSet) openSession(p *program) error {
	s, err := session.Open(ps.ctx, p.client)
	if err != nil {
		return err
	}
	generation, err := (*liveness.Session)(s).Generation(ps.ctx)
	if err != nil {
		return err
	}
	span, err := generation.Span(ps.ctx)
	if err != nil {
		return err
	}
	p.lost = span.Done()
	return nil
}

// awaitChange waits until all programs have received the next change.
func (ps *programSet) awaitChange() error {
	select {
	case <-ps.reached:
		return nil
	case <-ps.ctx.Done():
		return context.Cause(ps.ctx)
	}
}

// check returns an error if a watch has failed, or if a program would have had to
// give up its locks.
func (ps *programSet) check() error {
	lost := 0
	for _, p := range ps.list {
		select {
		case <-p.lost:
			lost++
		default:
		}
	}
	if lost > 0 {
		return fmt.Errorf("%d of %d sessions missed their deadline", lost, len(ps.list))
	}
	return context.Cause(ps.ctx)
}
