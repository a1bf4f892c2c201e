package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/cluster"

	"github.com/doozer-store/doozer/cmd/doozer/internal/hold"
)

// TestRealElect kills the leader repeatedly. Each time, another candidate becomes
// the leader, with a higher term. Two commands never run at the same time, and an
// observer sees every leader.
func TestRealElect(t *testing.T) {
	t.Parallel()
	c := startReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	candidate := func() *holder {
		return startHolder(t, c.URI(), file, "", "elect", "--ttl", "10m", "--value", "here", "x")
	}
	byPid := map[int]*holder{}
	for range 3 {
		h := candidate()
		byPid[h.cmd.Process.Pid] = h
	}
	watch := startAt(t, c.URI(), "elect", "--observe", "x")
	kills := 3
	if trials() > 10 {
		kills = 20
	}
	var terms []string
	for i := range kills {
		lines := awaitLog(t, file, "begin", i+1)
		token := strings.Fields(lines[len(lines)-1])[1]
		terms = append(terms, token)
		pid := leaderPid(t, c, token)
		began := time.Now()
		byPid[pid].signal(syscall.SIGKILL)
		awaitLog(t, file, "begin", i+2)
		t.Logf("new leader after %v", time.Since(began))
		h := candidate()
		byPid[h.cmd.Process.Pid] = h
	}
	lines := awaitLog(t, file, "begin", kills+1)
	terms = append(terms, strings.Fields(lines[len(lines)-1])[1])
	last := int64(0)
	for _, term := range terms {
		var n int64
		if _, err := fmt.Sscan(term, &n); err != nil || n <= last {
			t.Errorf("terms do not grow: %v", terms)
		}
		last = n
	}
	for seen := ""; !strings.HasPrefix(seen, terms[len(terms)-1]+" here"); {
		line, err := watch.Out.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		seen = line
	}
	watch.End(t)
}

// leaderPid returns the process id of the holder with this token.
func leaderPid(t *testing.T, c *cluster.Cluster, token string) int {
	t.Helper()
	inv := doozerAt(c.URI(), "", "locks", "x", "-o", "json")
	for line := range strings.Lines(inv.Stdout.String()) {
		var p hold.PlaceJSON
		if err := json.Unmarshal([]byte(line), &p); err != nil {
			t.Fatal(err)
		}
		if fmt.Sprint(p.Token) == token {
			return p.Pid
		}
	}
	t.Fatalf("no holder has token %s: %s", token, &inv.Stdout)
	return 0
}
