package test

import (
	"os"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestCheckoutOnWindows checks that the settings of Git for Windows change no file.
func TestCheckoutOnWindows(t *testing.T) {
	need.Program(t, "git")
	if _, err := os.Stat("../.git"); err != nil {
		t.Skip("this tree is not a git checkout")
	}
	changed := inTree(t, `git -c core.autocrlf=false -c core.eol=lf checkout-index -a --prefix="$1/unix/"
		git -c core.autocrlf=true -c core.eol=crlf checkout-index -a --prefix="$1/windows/"
		cd "$1"
		diff -rq unix windows 2>&1 | head`, t.TempDir())
	if len(changed) > 0 {
		t.Errorf("a checkout on Windows changes files:\n%s", changed)
	}
}
