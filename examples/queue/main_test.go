package main

import (
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"main": main}) }

func TestExample(t *testing.T) {
	c := must(client.Open(t.Context(), child.Node(t)))
	defer c.Close()
	q := must(queue.Open(c, "mail"))
	p := child.Start(t, "main")
	for i := range 3 {
		must(q.Put(t.Context(), fmt.Append(nil, "to: ", i)))
		p.Expect(fmt.Sprintf("to: %d, done: <nil>", i))
	}
}
