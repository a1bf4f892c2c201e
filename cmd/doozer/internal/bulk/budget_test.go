package bulk

import (
	"fmt"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/store"
)

// hugeDump returns a dump of 16 MiB below dir. Its last line is broken, so a test notices if load
// reads all of it.
func hugeDump(dir string) string {
	var dump strings.Builder
	for i := range 16 {
		fmt.Fprintf(&dump, `{"path":"%s/%d","value":"%s"}`+"\n", dir, i, strings.Repeat("x", 1<<20))
	}
	return dump.String() + "broken"
}

func TestLoadStopsWhenTheStoreIsTooSmall(t *testing.T) {
	need.Slow(t)
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, store.LimitsFile, "/small 1MiB")
		usesNoRev(t, n, clitest.Step{Line: "load -", Stdin: hugeDump("/small"), Status: cli.StatusError, Stderr: ".*the limit of directory /small.*"})
		usesNoRev(t, n, clitest.Step{Line: "load -", Stdin: hugeDump("/smaller"), Status: cli.StatusUsage, Stderr: ".*line 17 is not JSON.*"})
	})
}

func TestLoadRefusesMoreThanFitsInMemory(t *testing.T) {
	need.Slow(t)
	t.Setenv("GOMEMLIMIT", "8MiB")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for _, start := range []string{"", `{"follow":"/a/**","cluster":"aa","epoch":1}`} {
			step := clitest.Step{Line: "load -", Stdin: start + hugeDump("/a"), Status: cli.StatusError, Stderr: ".*half of the memory.*"}
			usesNoRev(t, n, step)
		}
	})
}
