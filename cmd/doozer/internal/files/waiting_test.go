package files

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// If watch and wait start before the store, they print one message, wait for the
// store and then work normally.
func TestWaitForStore(t *testing.T) {
	for _, verb := range []string{"watch", "wait"} {
		program.OnNode(t, func(t *testing.T, n *clitest.Node) {
			n.Cluster.Nodes()[0].Stop()
			w := n.Start(t, verb, "/a", "--from", "11")
			time.Sleep(time.Minute) // simulated time
			if got := w.Stderr.String(); strings.Count(got, "\n") != 1 ||
				!strings.HasPrefix(got, "doozer: "+verb+" /a: no node can be reached") || !strings.HasSuffix(got, "; waiting for the store\n") {
				t.Errorf("%s: stderr %q", verb, got)
			}
			n.Cluster.Nodes()[0].Restart()
			w.Expect(t, fmt.Sprintf("/a %d set 1\nx\n", n.Write(t, "/a", "x")))
			w.End(t)
		})
	}
}

// --timeout limits the wait for the store, and the error names the reason. An
// interrupt ends the wait immediately. With a bad target there is no wait.
func TestWaitForStoreEnds(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Cluster.Nodes()[0].Stop()
		began := time.Now()
		w := n.Start(t, "watch", "/a", "--timeout", "20s")
		if status := <-w.Status; status != cli.StatusError || time.Since(began) != 20*time.Second ||
			!strings.Contains(w.Stderr.String(), "check that doozerd is running") {
			t.Errorf("--timeout: status %d after %v, stderr %q", status, time.Since(began), w.Stderr)
		}
		w = n.Start(t, "wait", "/a")
		time.Sleep(time.Second) // simulated time
		w.Interrupt()
		if status := <-w.Status; status != cli.StatusError || !strings.HasSuffix(w.Stderr.String(), "interrupted\n") {
			t.Errorf("interrupt: status %d, stderr %q", status, w.Stderr)
		}
		w = program.Start(t, "doozer:?x=1", "watch", "/a")
		if status := <-w.Status; status != cli.StatusUsage {
			t.Errorf("bad target: status %d, stderr %q", status, w.Stderr)
		}
	})
}
