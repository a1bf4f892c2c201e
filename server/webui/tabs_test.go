package webui_test

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/server/access"
)

// TestCostOfTabs measures what 50 open tabs cost a real node. Each session has ten locks, and each
// of 50 teams an equal part of them. Half of the tabs show the overview, and half the locks. The
// processor time includes the heartbeats.
func TestCostOfTabs(t *testing.T) {
	need.Tier(t, need.Long)
	need.Linux(t, "the memory of a process")
	for _, locks := range []int{500, 5000} {
		t.Run(fmt.Sprint(locks), func(t *testing.T) {
			t.Setenv("GOMEMLIMIT", "512MiB") // for the node, which derives its limits from it
			c := testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Nodes: 1, Keys: true})
			lost := holdLocks(t, c.Client(), locks)
			n := c.Nodes()[0]
			for _, tokens := range []string{"none", "wide", "narrow"} {
				share, oldest := openTabs(t, n, tokens)
				t.Logf("%s tokens: %.1f %% of a processor, up to %.1f s between updates, %d MiB at most",
					tokens, 100*share, oldest.Seconds(), n.PeakRSS()>>20)
				if share > 0.2 || n.PeakRSS() > 256<<20 || lost() {
					t.Errorf("too much load; a session is lost: %t", lost())
				}
			}
		})
	}
}

const teams = 50

// holdLocks adds the teams and their locks. lost reports whether a session has lost its locks.
func holdLocks(t *testing.T, db *client.Client, locks int) (lost func() bool) {
	var ops []client.Op
	for i := range teams {
		rule := func(name, rights string) client.Op {
			return client.SetOp("/ctl/access/"+name, []byte(rights+"\ntoken "+access.HashToken(name)+"\n"))
		}
		ops = append(ops, rule(fmt.Sprint("wide", i), "read /**"), rule(fmt.Sprint("narrow", i), fmt.Sprintf("read /session/*\nread /lock/t%d/**", i)))
	}
	var held []*lock.Lock
	for i := range locks / 10 {
		s, err := session.Open(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.Close() })
		for j := range 10 {
			l, err := lock.Acquire(t.Context(), s, fmt.Sprintf("t%d/%d-%d", i%teams, i, j))
			if err != nil {
				t.Fatal(err)
			}
			held = append(held, l)
		}
	}
	if _, err := db.Txn(t.Context(), client.Txn{Do: ops}); err != nil {
		t.Fatal(err)
	}
	return func() bool {
		return slices.ContainsFunc(held, func(l *lock.Lock) bool { return l.Context().Err() != nil })
	}
}

var processorTime = regexp.MustCompile(`(?m)^process_cpu_seconds_total (\S+)`)

// openTabs asks for views as the page does, with a kind of tokens. It returns the node's share of a
// processor, and the longest time between two responses to a tab.
func openTabs(t *testing.T, n *testbed.Node, tokens string) (share float64, oldest time.Duration) {
	const length, pause = 20 * time.Second, 600 * time.Millisecond
	seconds := func() float64 {
		s, _ := strconv.ParseFloat(processorTime.FindStringSubmatch(n.Metrics())[1], 64)
		return s
	}
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: teams}}
	defer web.CloseIdleConnections()
	var tabs sync.WaitGroup
	ages := make([]time.Duration, teams)
	began, before := time.Now(), seconds()
	for i := 0; i < teams && tokens != "none"; i++ {
		req, _ := http.NewRequest("GET", "http://"+n.WebAddr()+"/v1/view?name="+[]string{"overview", "locks"}[i%2], nil)
		req.SetBasicAuth("", fmt.Sprint(tokens, i))
		tabs.Go(func() {
			for shown := time.Now(); time.Since(began) < length; time.Sleep(pause) {
				res, err := web.Do(req)
				if err != nil {
					t.Error(err)
					return
				}
				body, _ := io.ReadAll(res.Body)
				res.Body.Close()
				if res.StatusCode != http.StatusOK || strings.Contains(string(body), `"error"`) {
					t.Errorf("%s: %.200s", res.Status, body)
				}
				ages[i] = max(ages[i], time.Since(shown))
				shown = time.Now()
			}
		})
	}
	time.Sleep(length)
	tabs.Wait()
	return (seconds() - before) / time.Since(began).Seconds(), slices.Max(ages)
}
