package files

import (
	"strconv"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// On a terminal, get adds a final newline if the value has none. Otherwise it adds
// nothing. Listings show control codes as text.
func TestOnTerminal(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for value, want := range map[string]string{"world": "world\n", "line\n": "line\n", "": ""} {
			n.Write(t, "/a", value)
			if got := n.OnTerminal(t, 80, "get /a"); got != want {
				t.Errorf("%q is shown as %q", value, got)
			}
		}
		before := strconv.FormatInt(n.Write(t, "/a", "\x1b[31mred")-1, 10)
		for line, want := range map[string]string{
			"get /a":                     "\x1b[31mred",
			"find --values /a":           `\x1b[31mred`,
			"diff -u /a --rev " + before: `\x1b[31mred`,
		} {
			if got := n.OnTerminal(t, 80, line); !strings.Contains(got, want) {
				t.Errorf("%s shows %q; want %q in it", line, got, want)
			}
		}
	})
}
