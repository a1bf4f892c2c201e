package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/agenthost"
	"github.com/doozer-store/doozer/redis/sentinel"
)

// demoJSON is the result of the demo.
type demoJSON struct {
	Prev    string `json:"prev"`
	Master  string `json:"master"`
	PauseMs int64  `json:"longest_pause_ms"`
	Writes  int    `json:"writes"` // that were acknowledged
	Lost    int    `json:"lost_writes"`
}

func (c *command) addRedisDemo(parent *cobra.Command) {
	c.Add(parent, cli.Verb{
		Use:   "demo",
		Short: "Show a failover on this machine",
		Long: `Demo starts doozer, three Redis servers, their agents and a client of Redis
Sentinel that writes all the time. It kills the master, and prints the new
master, the longest pause between two writes, and the number of acknowledged
writes that were lost. It uses free ports and a temporary directory, and leaves
nothing behind. It needs redis-server or valkey-server.`,
		Examples: []string{"doozer redis demo", "doozer redis demo -o json | jq .lost_writes"},
		Args:     cli.Args(),
		Exit:     cli.ExitPlain,
		Run:      func(ctx context.Context, _ *cobra.Command, _ []string) error { return c.redisDemo(ctx) },
	})
}

func (c *command) redisDemo(ctx context.Context) error {
	server, _ := c.FindProgram("redis-server")
	valkey, _ := c.FindProgram("valkey-server")
	server = cmp.Or(server, valkey)
	if server == "" {
		return errors.New("redis-server is not in PATH: install it, for example with 'apt install redis-server' or 'brew install redis'")
	}
	doozerd, ok := c.FindServer()
	if !ok {
		return errors.New("doozerd is neither in the directory of doozer nor in PATH: install it")
	}
	dir, err := os.MkdirTemp("", "doozer-redis-demo-")
	if err != nil {
		return err
	}
	err = testbed.RunStandalone("demo", dir, nil, func(t testbed.TB) {
		ctx, cancel := context.WithTimeoutCause(ctx, demoLimit, fmt.Errorf("not done after %v", demoLimit))
		defer cancel()
		ctx, stop := context.WithCancelCause(ctx)
		d := demo{command: c, t: t, stop: stop, servers: map[string]*testbed.Process{}}
		d.start(ctx, doozerd, server)
		d.run(ctx)
	})
	return cmp.Or(ctx.Err(), err, os.RemoveAll(dir))
}

// demo is a group on this machine. The cleanup of t stops all its parts.
type demo struct {
	*command
	t       testbed.TB
	stop    context.CancelCauseFunc // ends the demo early
	db      *client.Client
	group   *failover.Follower
	servers map[string]*testbed.Process // by node
	ports   []string                    // the agents' Sentinel ports
}

func (d *demo) check(err error) {
	if err != nil {
		d.t.Fatalf("%v", err)
	}
}

// start starts the group. Its agents run in this process, until ctx is done.
func (d *demo) start(ctx context.Context, doozerd, server string) {
	d.db = testbed.Start(d.t, testbed.Options{Binary: doozerd}).Client()
	_, err := failover.Init(ctx, d.db, "demo", failover.NewConf(3))
	d.check(err)
	d.group, err = failover.Follow(ctx, d.db, "demo")
	d.check(err)
	d.t.Cleanup(func() { d.group.Close() })
	free, err := testbed.NewPorts()
	d.check(err)
	d.t.Cleanup(free.Close)
	for _, name := range []string{"a", "b", "c"} {
		addr, err := free.FreeAddr()
		d.check(err)
		host, port, _ := net.SplitHostPort(addr)
		dir := d.t.TempDir()
		d.servers[name], err = testbed.StartProcess(filepath.Join(dir, "log"), server, "--bind", host, "--port", port, "--dir", dir, "--replicaof", host, "0")
		d.check(err)
		d.t.Cleanup(d.servers[name].Kill)
		for !d.listens(ctx, addr) && sleep.For(ctx, time.Millisecond) == nil {
			if !d.servers[name].Running() {
				d.t.Fatalf("%s has exited: %s", server, testbed.Tail(filepath.Join(dir, "log"), 1))
			}
		}
		lis, err := net.Listen("tcp", host+":0")
		d.check(err)
		d.ports = append(d.ports, lis.Addr().String())
		cfg := agenthost.Config{
			Agents: []agent.Config{{Group: "demo", Name: name, Redis: addr, Announce: addr, Dir: dir}}, Sentinel: lis,
			Open: func(context.Context) (session.Store, error) { return d.db, nil },
		}
		var wg sync.WaitGroup
		wg.Go(func() { d.stop(agenthost.Run(ctx, cfg)) })
		d.t.Cleanup(wg.Wait)
	}
}

// show waits for a master with the given number of replicas, and prints the status.
func (d *demo) show(ctx context.Context, replicas int) (master string) {
	v, late := d.group.Wait(ctx, func(v failover.View) bool {
		up := slices.DeleteFunc(slices.Clone(v.Nodes), func(n failover.NodeView) bool { return n.Stat.Link != "up" || n.Stat.Epoch < v.Epoch })
		m, _ := v.Master()
		return m.Stat.Gate == "open" && len(up) == replicas
	})
	if d.Format == cli.FormatText && !errors.Is(late, context.Canceled) {
		d.check(d.redisStatus(context.WithoutCancel(ctx), d.db, []*failover.Follower{d.group}))
	}
	d.check(context.Cause(ctx))
	return v.Register.Node
}

// run kills the master while a client writes, and prints the result.
func (d *demo) run(ctx context.Context) {
	j := demoJSON{Prev: d.show(ctx, 2)}
	rdb := &sentinel.Client{Group: "demo", Ports: d.ports}
	defer rdb.Close()
	do := func(args ...string) string {
		reply, err := rdb.Do(ctx, args...)
		d.check(cmp.Or(context.Cause(ctx), err))
		return reply
	}
	// After a full copy, a replica gets no writes for up to a second.
	do("SET", "ready", "1")
	for replicas := ""; replicas != "2"; {
		replicas = do("WAIT", "2", "1000")
	}
	if d.Format == cli.FormatText {
		fmt.Fprintf(d.Stdout, "\nA client writes, and the Redis of %s gets kill -9.\n\n", j.Prev)
		d.check(d.Stdout.Flush())
	}
	defer time.AfterFunc(demoWriting, d.servers[j.Prev].Kill).Stop()
	var acked []string
	for id, after, last := 0, 0, time.Now(); after < demoWrites && ctx.Err() == nil; id++ {
		if _, err := rdb.Do(ctx, "SADD", "ids", strconv.Itoa(id)); err != nil {
			_ = sleep.For(ctx, time.Millisecond) // the next step notices if ctx is done
			continue
		}
		acked = append(acked, strconv.Itoa(id))
		j.PauseMs = max(j.PauseMs, time.Since(last).Milliseconds())
		last = time.Now()
		if !d.servers[j.Prev].Running() {
			after++
		}
	}
	j.Master = d.show(ctx, 1)
	j.Writes = len(acked)
	for ids := range slices.Chunk(acked, demoWrites) { // the length of a reply is limited
		j.Lost += strings.Count(do(append([]string{"SMISMEMBER", "ids"}, ids...)...), "0")
	}
	d.check(d.Print(fmt.Sprintf("\nnew master:     %s\nlongest pause:  %d ms\nlost writes:    %d of %d", j.Master, j.PauseMs, j.Lost, j.Writes), j))
}
