package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// apartFaults give each agent a PID namespace, as containers and real hosts do. An agent then
// can't kill its Redis, nor see that another agent has exited.
func apartFaults() []fault {
	return []fault{
		{
			name: "apart-kill-agent", what: "kill -9 of the master's agent, unseen by the others", doozer: true, equip: setApart,
			harm: func(t *trial) { t.old.killSidecar() },
		},
		{
			name: "apart-stop-redis", what: "SIGSTOP of a master that can't be killed, SIGCONT after the failover", doozer: true, equip: setApart,
			harm: func(t *trial) { t.old.redis.Signal(syscall.SIGSTOP) },
			heal: func(t *trial) { t.old.redis.Signal(syscall.SIGCONT) },
		},
	}
}

func setApart(h *host) { h.wrapAgent("exec unshare --map-root-user --pid --kill-child --mount-proc") }

// wrapAgent makes a shell start the agent, with prefix before its command line.
func (h *host) wrapAgent(prefix string) {
	script := fmt.Sprintf("#!/bin/sh\n%s %q \"$@\"\n", prefix, h.agent)
	h.agent = filepath.Join(h.t.TempDir(), "agent")
	if err := os.WriteFile(h.agent, []byte(script), 0o755); err != nil {
		h.t.Fatal(err)
	}
}
