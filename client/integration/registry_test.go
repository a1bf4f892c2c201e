package integration

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/test/child"
)

// instance joins with a short TTL and prints the number of instances after each
// change.
func instance() {
	ctx := context.Background()
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		panic(err)
	}
	s, err := session.Open(ctx, c, session.TTL(2*time.Second))
	if err != nil {
		panic(err)
	}
	if _, err := registry.Join(ctx, s, "web", registry.Instance{Addr: os.Args[1]}); err != nil {
		panic(err)
	}
	for set, err := range registry.Watch(ctx, c, "web") {
		fmt.Println(len(set), err)
	}
}

// A killed instance is removed. A stopped instance is removed after its TTL and
// joins again when it continues.
func TestRegistryProcesses(t *testing.T) {
	child.Node(t)
	var list []*child.Process
	// With fewer than six, the brake would delay the second removal by a minute.
	for i := range 6 {
		p := child.Start(t, "instance", fmt.Sprintf("10.0.0.%d:80", i+1))
		p.Expect(fmt.Sprint(i+1, " "))
		list = append(list, p)
	}
	last := list[5]
	list[0].Signal(syscall.SIGKILL)
	last.Expect("5 ")
	list[1].Signal(syscall.SIGSTOP)
	last.Expect("4 ")
	list[1].Signal(syscall.SIGCONT)
	last.Expect("5 ")
}
