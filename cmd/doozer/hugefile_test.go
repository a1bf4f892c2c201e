package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// TestHugeFile names a huge file wherever a verb reads a small one.
func TestHugeFile(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		s := scene{t, n}
		dir := t.TempDir()
		file := filepath.Join(dir, "huge")
		s.must(os.WriteFile(file, []byte("text"), 0o600)) // zeros at the start would look like UTF-16
		s.must(os.Truncate(file, 64<<20))
		for line, want := range map[string]string{
			"access apply DIR":               "more than 8 MiB",
			"render --once DIR/huge DIR/out": "more than 8 MiB",
			"-a DIR/huge get /a":             "more than 8 MiB",
			"revert /a --from DIR/huge":      "more than 8 MiB",
			"set /a --file DIR/huge":         "1.0 MiB, the limit of a value",
			"txn DIR/huge":                   "8.0 MiB, the limit of a transaction",
			"load DIR/huge":                  "line 1 is not JSON",
		} {
			inv := n.Do("", strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
			if inv.Status == cli.StatusDone || !strings.Contains(inv.Stderr.String(), want) {
				t.Errorf("%s: status %d, %.200q; want an error with %q", line, inv.Status, &inv.Stderr, want)
			}
		}
	})
}
