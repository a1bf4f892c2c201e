package failover

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
)

var clientsDir = flag.String("dir", "", "directory in which clients/install installed the clients of TestLibraries")

// libraries are the programs that clients/install installs.
var libraries = []string{"goredis", "rueidis", "ioredis.js", "noderedis.js", "redispy.py"}

// libraryFaults are the faults that the group has while the libraries write.
var libraryFaults = []struct {
	name string
	harm func(g *group, master *host) error
}{
	{"kill", func(_ *group, master *host) error { master.redis.Kill(); return nil }},
	{"switch", func(g *group, _ *host) error { return g.change() }},
	// Clients ask the master's agent first. This fault makes its view stale.
	{"cut", func(g *group, master *host) error { g.net.disconnect(master.name, g.store.hosts...); return nil }},
}

const (
	// libraryLimit is the time after which a client without a successful write
	// counts as failed.
	libraryLimit = time.Minute
	// libraryWrites is the number of acknowledged writes required before a fault,
	// and again after it.
	libraryWrites = 50
)

// TestLibraries measures the longest time without an acknowledged write for libraries
// without support for doozer. 'make failover-clients' runs it.
func TestLibraries(t *testing.T) {
	if *clientsDir == "" {
		t.Skip("only with -dir")
	}
	g := startDoozer(t, newNetwork(t), fault{}, false)
	gaps := map[string][]time.Duration{} // by client and fault
	for i := range *trials {
		for _, f := range libraryFaults {
			c := libraryTrial{t: t, g: g, old: g.host(g.master()), logs: t.TempDir()}
			took := c.run(f.harm)
			for name, d := range took {
				gaps[name+" | "+f.name] = append(gaps[name+" | "+f.name], d)
			}
			fmt.Println(i+1, f.name, took)
		}
	}
	fmt.Println("\n| client | fault | trials | median | longest |\n|---|---|---|---|---|")
	for _, name := range libraries {
		for _, f := range libraryFaults {
			all := gaps[name+" | "+f.name]
			fmt.Printf("| %s | %s | %d | %v | %v |\n", name, f.name, len(all), median(all), slices.Max(all))
		}
	}
}

// libraryTrial runs one fault with all clients, which it starts.
type libraryTrial struct {
	t    *testing.T
	g    *group
	old  *host // the master at the start
	logs string
}

// run returns each client's longest time between two acknowledged writes. It
// returns libraryLimit for a client that does not recover.
func (c *libraryTrial) run(harm func(*group, *host) error) map[string]time.Duration {
	ports := c.g.system.(*agents).fronts
	first := slices.Index(c.g.hosts, c.old)
	for _, name := range libraries {
		args := slices.Concat([]string{groupName}, ports[first:], ports[:first])
		p, err := testbed.StartProcess(c.log(name), filepath.Join(*clientsDir, name), args...)
		if err != nil {
			c.t.Fatal(err)
		}
		defer p.Kill()
	}
	if late := c.await(time.Now()); len(late) > 0 {
		c.t.Fatalf("clients that don't write even without a fault: %v; %s", late, testbed.Tail(c.log(late[0]), 10))
	}
	harmed := time.Now()
	if err := harm(c.g, c.old); err != nil {
		c.t.Fatal(err)
	}
	testbed.Eventually(c.t, libraryLimit, "there is another master", func() (bool, string) {
		m := c.g.master()
		return m != "" && m != c.old.name, m
	})
	late := c.await(time.Now())
	took := map[string]time.Duration{}
	for _, name := range libraries {
		took[name] = longest(c.acked(name), harmed)
		if slices.Contains(late, name) {
			took[name] = libraryLimit
		}
	}
	c.g.net.heal()
	c.g.awaitRecovery()
	return took
}

func (c *libraryTrial) log(name string) string { return filepath.Join(c.logs, name+".log") }

// await waits until each client has libraryWrites acknowledged writes after since. It
// returns the clients that don't have them in time.
func (c *libraryTrial) await(since time.Time) (late []string) {
	testbed.Poll(libraryLimit, func() (bool, string) {
		late = slices.DeleteFunc(slices.Clone(libraries), func(name string) bool {
			all := c.acked(name)
			return len(all) >= libraryWrites && !all[len(all)-libraryWrites].Before(since)
		})
		return len(late) == 0, ""
	})
	return late
}

// acked returns the times at which a client's writes were acknowledged.
func (c *libraryTrial) acked(name string) (all []time.Time) {
	text, _ := os.ReadFile(c.log(name)) // a missing file means no writes
	for line := range strings.Lines(string(text)) {
		at, ok := strings.CutPrefix(strings.TrimSpace(line), "ok ")
		if ms, err := strconv.ParseInt(at, 10, 64); ok && err == nil {
			all = append(all, time.UnixMilli(ms))
		}
	}
	return all
}

// longest returns the longest time between two consecutive writes, the second of
// which was after since.
func longest(acked []time.Time, since time.Time) (gap time.Duration) {
	for i, at := range acked {
		if i > 0 && at.After(since) {
			gap = max(gap, at.Sub(acked[i-1]))
		}
	}
	return gap
}
