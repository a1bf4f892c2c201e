package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/redistest"
	"github.com/doozer-store/doozer/client/failover/replica"
)

// TestFailedCopy checks that a copy that can't be saved leaves no file, that the reason
// stays known, and that the next attempt has to wait.
func TestFailedCopy(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	r.Do("SET", "a", "1")
	e := testEnv(t, replica.Target{Addr: r.Addr})
	c := copies{env: e, state: newState(e)}
	v := &failover.View{Group: "g", Conf: failover.DefaultConf(), Register: failover.Register{Node: "m"}}
	slow(&v.Conf)
	if err := c.state.reread(t.Context(), v); err != nil {
		t.Fatal(err)
	}
	for i := range maxKept {
		if err := os.WriteFile(filepath.Join(e.cfg.Dir, KeptFile("other", int64(i))), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := c.save(t.Context(), v, 5)
	if err == nil || !strings.Contains(err.Error(), "it has 1 keys that m may lack") || !strings.Contains(err.Error(), "move or delete them") {
		t.Error(err)
	}
	if again := c.save(t.Context(), v, 5); again == nil || again.Error() != c.why || time.Until(c.next) <= 0 {
		t.Errorf("the next attempt: %v", again)
	}
	if _, err := os.Stat(filepath.Join(e.cfg.Dir, KeptFile("g", 5))); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file remains: %v", err)
	}
}
