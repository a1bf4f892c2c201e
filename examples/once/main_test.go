package main

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"main": main}) }

// Of two programs, only one runs the command.
func TestExample(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := client.Open(ctx, child.Node(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	dir := filepath.Join(t.TempDir(), "made") // mkdir fails if it runs twice
	for range 2 {
		child.Start(t, "main", "mkdir", dir)
	}
	for next, done := int64(1), false; !done; {
		ev, err := c.Wait(ctx, "/once/clock", next)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s", ev.Value)
		next = ev.Rev + 1
		done = !strings.Contains(string(ev.Value), `"running"`)
	}
	if files, err := filepath.Glob(dir); err != nil || len(files) != 1 {
		t.Error(files, err)
	}
}
