package archive

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

var program = clitest.Of(Register)

// TestArchiveAlive checks that --list distinguishes a running archiver from a
// stopped one, even if the store does not change. The result must not depend on
// when the archiver started.
func TestArchiveAlive(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a", "x")
		dir := filepath.Join(t.TempDir(), "archive")
		age := func() time.Duration {
			t.Helper()
			var r rangeJSON
			inv := n.Do("", "archive", dir, "--list", "-o", "json")
			if err := json.Unmarshal(inv.Stdout.Bytes(), &r); err != nil {
				t.Fatalf("%v: %s%s", err, &inv.Stdout, &inv.Stderr)
			}
			until, err := time.Parse(time.RFC3339Nano, r.Until)
			if err != nil {
				t.Fatal(err)
			}
			return time.Since(until)
		}
		for range 2 {
			a := n.Start(t, "archive", dir)
			for range 3 {
				time.Sleep(20 * time.Second) // simulated time
				if got := age(); got < 0 || got > 5*time.Second {
					t.Errorf("while the archiver runs, the archive ends %v ago", got)
				}
			}
			a.End(t)
			time.Sleep(time.Minute)
			if got := age(); got < time.Minute {
				t.Errorf("a minute after the archiver stopped, the archive ends %v ago", got)
			}
		}
	})
}
