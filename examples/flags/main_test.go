package main

import (
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"main": main}) }

func TestExample(t *testing.T) {
	c, err := client.Open(t.Context(), child.Node(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	p := child.Start(t, "main")
	p.Expect("read-only: ")
	rev, err := c.Set(t.Context(), "/flag/read-only", []byte("on"))
	if err != nil {
		t.Fatal(err)
	}
	p.Expect("read-only: true")
	if n, err := flags.Await(t.Context(), c, "web", "read-only", rev, nil); n != 1 || err != nil {
		t.Error(n, err)
	}
}
