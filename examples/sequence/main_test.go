package main

import (
	"testing"

	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"main": main}) }

func TestExample(t *testing.T) {
	child.Node(t)
	first := child.Start(t, "main", "books", "tea")
	first.Expect("books has number 1")
	first.Expect("tea has number 2")
	child.Start(t, "main", "ink").Expect("ink has number 101")
}
