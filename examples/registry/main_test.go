package main

import (
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"main": main}) }

func TestExample(t *testing.T) {
	child.Node(t)
	first := child.Start(t, "main", "10.0.0.1:80")
	first.Expect("1 instances")
	second := child.Start(t, "main", "10.0.0.2:80")
	first.Expect("2 instances")
	second.Expect("2 instances")
	first.Signal(syscall.SIGKILL)
	second.Expect("1 instances: [{10.0.0.2:80")
}
