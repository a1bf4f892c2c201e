package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestDemo checks that 'doozer redis demo' shows a failover and leaves no files.
func TestDemo(t *testing.T) {
	need.Program(t, "redis-server")
	cmd := exec.Command(filepath.Join(programs.Dir(t), "doozer"), "redis", "demo")
	tmp := t.TempDir()
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	out, err := cmd.CombinedOutput()
	m := regexp.MustCompile(`(?s)Redis of (\w) gets kill -9.*\nnew master: +(\w)\nlongest pause: +\d+ ms\nlost writes: +\d+ of \d{4,}\n$`).FindSubmatch(out)
	if err != nil || m == nil || string(m[1]) == string(m[2]) {
		t.Errorf("%v\n%s", err, out)
	}
	if left, _ := os.ReadDir(tmp); len(left) > 0 {
		t.Errorf("it left %v", left)
	}
}
