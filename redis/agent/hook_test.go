package agent

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
)

// TestHookHasItsView checks that the hook has its own copy of the view, because the
// loop changes its view while the command runs.
func TestHookHasItsView(t *testing.T) {
	h := newChangeHook(&env{cfg: Config{OnChange: []string{"true"}}})
	v := failover.View{Epoch: 1, Register: failover.Register{State: failover.Running, Node: "a"}}
	h.notify(&v)
	v.Register.Node = "b"
	if h.next.Load().Register.Node != "a" {
		t.Errorf("the hook has %+v", h.next.Load().Register)
	}
}

// A daemon that the command has started does not block the next call, although it has
// inherited the command's output.
func TestHookStartsDaemon(t *testing.T) {
	t.Parallel()
	alive := filepath.Join(t.TempDir(), "alive")
	if err := os.WriteFile(alive, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	h := newChangeHook(&env{
		cfg: Config{OnChange: []string{"sh", "-c", `while [ -e "$0" ]; do sleep 0.1; done &`, alive}},
		log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	h.call(t.Context(), &failover.View{})
	if log.Len() > 0 {
		t.Error(&log)
	}
}

func TestFailedHookIsPublished(t *testing.T) {
	t.Parallel()
	repaired := filepath.Join(t.TempDir(), "repaired")
	g := newGroupWith(t, 1, nil, func(n *node) { n.cfg.OnChange = []string{"test", "-e", repaired} })
	m, v := g.awaitMaster(0)
	warns := func(v failover.View) bool { return strings.Contains(v.Nodes[0].Stat.Warning, "--on-change") }
	g.await("the agent warns", warns)
	if err := os.WriteFile(repaired, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	m.until("a successful call ends the warning", func() bool {
		m.agent.hook.call(t.Context(), &v)
		return m.agent.hook.warning() == ""
	})
}
