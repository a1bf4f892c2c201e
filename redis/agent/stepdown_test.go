package agent

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/replica"
	"github.com/doozer-store/doozer/redis/stream"
)

// recordCommands starts a Redis that only replies OK. It passes each command after the handshake
// through describe. The function commands returns the results.
func recordCommands(t *testing.T, describe func(command string) string) (addr string, commands func() []string) {
	var mu sync.Mutex // guards all
	var all []string
	serve := func(c io.ReadWriter) {
		var pending []byte
		for b := make([]byte, 1); ; {
			if _, err := io.ReadFull(c, b); err != nil {
				return
			}
			pending = append(pending, b...)
			switch cmd, _ := stream.First(pending); cmd.Name {
			case "":
				continue
			case "PING":
				io.WriteString(c, "+PONG\r\n")
			default:
				mu.Lock()
				all = append(all, describe(strings.ToUpper(cmd.Name+" "+string(bytes.Join(cmd.Args, []byte(" "))))))
				mu.Unlock()
				io.WriteString(c, "+OK\r\n")
			}
			pending = nil
		}
	}
	return serveAll(t, listen(t), serve), func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
}

// A master that steps down lets writes wait until the election has begun, and then disconnects its
// clients. It does not wait for a winner.
func TestStepDown(t *testing.T) {
	t.Parallel()
	c := fakestore.New().Client()
	if _, err := failover.Init(t.Context(), c, "g", failover.NewConf(3)); err != nil {
		t.Fatal(err)
	}
	paths := failover.Paths("g")
	addr, commands := recordCommands(t, func(command string) string {
		if _, err := c.Get(context.Background(), paths.Register()); err == nil {
			return "in the election: " + command
		}
		return command
	})
	e := testEnv(t, replica.Target{Addr: addr})
	e.cfg.Store = c
	e.cfg.Name = "a"
	e.paths = paths
	var err error
	if e.f, err = failover.Follow(t.Context(), c, "g"); err != nil {
		t.Fatal(err)
	}
	defer e.f.Close()
	a := &Agent{env: e, state: newObservedState(e), floor: openFloorKeeper(e)}
	a.gate = &gatekeeper{env: e, state: a.state}
	a.floor.progress = a.gate.progress
	v := e.f.View()
	act := policy.Action{Kind: policy.WriteRegister, Next: failover.Register{State: failover.Electing, Cause: failover.CauseCutOff}}
	if err := a.do(t.Context(), &v, act); err != nil {
		t.Fatal(err)
	}
	want := []string{"CLIENT PAUSE 4000 WRITE", "in the election: CLIENT KILL TYPE NORMAL", "in the election: CLIENT KILL TYPE PUBSUB"}
	got := slices.DeleteFunc(commands(), func(command string) bool { return strings.Contains(command, "INFO") })
	if !slices.Equal(got, want) {
		t.Errorf("Redis got %q, want %q", got, want)
	}
}

// The request to the new master can take until its timeout.
func TestClientsLeaveBeforeTheMasterIsAsked(t *testing.T) {
	t.Parallel()
	addr, commands := recordCommands(t, func(command string) string { return command })
	a := &Agent{
		env:   testEnv(t, replica.Target{Addr: addr}),
		state: &observedState{info: info{"min_slaves_good_slaves": "0"}, local: policy.RedisState{Master: true}},
	}
	if err := a.checkMaster(t.Context(), &failover.View{Epoch: 7, Register: failover.Register{Addr: addr}}); err == nil {
		t.Error("a server without a role counts as the master")
	}
	if got := commands(); slices.Index(got, "CLIENT KILL TYPE NORMAL") != 0 {
		t.Errorf("the servers got %q, want CLIENT KILL first", got)
	}
}

// An old master that can't save its data checks the new one at each retry. That must not disconnect
// the operator who comes to help.
func TestClientsStayOnceTheMasterHasAnswered(t *testing.T) {
	t.Parallel()
	old, commands := recordCommands(t, func(command string) string { return command })
	const role = "role:master\r\nmaster_replid:id\r\n"
	next := serveAll(t, listen(t), func(c io.ReadWriter) {
		for in := bufio.NewScanner(c); in.Scan(); {
			switch strings.ToUpper(in.Text()) {
			case "PING":
				io.WriteString(c, "+PONG\r\n")
			case "INFO":
				fmt.Fprintf(c, "$%d\r\n%s\r\n", len(role), role)
			}
		}
	})
	a := &Agent{
		env:   testEnv(t, replica.Target{Addr: old}),
		state: &observedState{info: info{"min_slaves_good_slaves": "0"}, local: policy.RedisState{Master: true}},
	}
	for _, epoch := range []int64{7, 7, 7, 8} {
		if err := a.checkMaster(t.Context(), &failover.View{Epoch: epoch, Register: failover.Register{Addr: next, ReplID: "id"}}); err != nil {
			t.Fatal(err)
		}
	}
	if got := commands(); strings.Count(strings.Join(got, ","), "CLIENT KILL TYPE NORMAL") != 2 {
		t.Errorf("the old master got %q, want one disconnection for each epoch", got)
	}
}
