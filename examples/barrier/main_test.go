package main

import (
	"testing"

	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"main": main}) }

func TestExample(t *testing.T) {
	child.Node(t)
	var list []*child.Process
	for range 3 {
		list = append(list, child.Start(t, "main"))
	}
	for _, p := range list {
		p.Expect("all are here: <nil>")
	}
}
