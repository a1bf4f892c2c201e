package failover

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// mixedFaults are the faults for groups whose programs have different versions.
var mixedFaults = []string{"kill-redis", "kill-both", "cut-master", "empty-restart", "switch", "restart-redis"}

// releasedAgent is the program of the previous release.
const releasedAgent = "doozer-0.10.0"

// installed returns the path of a program that ./install has installed.
func installed(t *testing.T, name string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cache, "doozer-test", "redis", name)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run test/failover/install", err)
	}
	return path
}

// TestMixedServers runs groups in the middle of an upgrade from Redis 7.0 to the server in PATH.
// Under a new master, the old replica drops writes, so it must not take over.
func TestMixedServers(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "redis-server")
	if version, _ := exec.Command("redis-server", "--version").Output(); strings.Contains(string(version), " v=7.0.") {
		t.Skip("needs a newer redis-server, as in 'make test-redis'")
	}
	oldServer := installed(t, "redis-7.0/bin/redis-server")
	preferOwnPrograms(t)
	for _, layout := range []struct{ name, old, master string }{{"old master", "ab", "a"}, {"new master", "a", "b"}} {
		for _, f := range faults() {
			if !slices.Contains(mixedFaults, f.name) {
				continue
			}
			f.equip = func(h *host) {
				if strings.Contains(layout.old, h.name) {
					h.restartEmpty(oldServer)
				}
			}
			t.Run(layout.name+"/"+f.name, func(t *testing.T) {
				g := start(t, f)
				g.moveMaster(layout.master)
				judge(t, f, g.run(f, 0))
				for _, h := range g.system.(*agents).follow.View().History {
					if lost, ok := h.Lost[h.To]; ok {
						t.Errorf("%s took over: %s", h.To, lost.Why)
					}
				}
			})
		}
	}
}

// TestMixedAgents runs agents beside released agents, with a master of each kind.
func TestMixedAgents(t *testing.T) {
	need.Tier(t, need.Long)
	released := installed(t, releasedAgent)
	for _, old := range []string{"a", "bc"} {
		t.Run("released "+old, func(t *testing.T) {
			g := start(t, fault{equip: func(h *host) {
				if strings.Contains(old, h.name) {
					h.agent = released
				}
			}})
			for _, f := range faults() {
				if slices.Contains(mixedFaults, f.name) {
					g.moveMaster("a")
					judge(t, f, g.run(f, 0))
				}
			}
		})
	}
}

// moveMaster makes a host the master.
func (g *group) moveMaster(name string) {
	g.t.Helper()
	s := g.system.(*agents)
	testbed.Eventually(g.t, outcomeLimit, name+" is the master", func() (bool, string) {
		if g.master() == name {
			return true, ""
		}
		_, err := failover.Ask(g.t.Context(), s.store, s.follow, failover.Cmd{Verb: failover.VerbSwitch, To: name})
		return false, fmt.Sprint(err)
	})
	g.awaitRecovery()
}

// preferOwnPrograms makes each server start the redis-server in its directory, if there is one.
func preferOwnPrograms(t *testing.T) {
	t.Helper()
	usual, _ := exec.LookPath("redis-server")
	script := fmt.Sprintf("#!/bin/sh\np=${1%%/*}/redis-server\n[ -e \"$p\" ] || p=%q\nexec \"$p\" \"$@\"\n", usual)
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "redis-server"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// ownProgram returns the path at which preferOwnPrograms looks for the host's server.
func (h *host) ownProgram() string { return filepath.Join(h.redis.Dir, "redis-server") }

// restartEmpty restarts the server without its data, as program. "" is the usual one.
func (h *host) restartEmpty(program string) {
	h.t.Helper()
	h.redis.Kill()
	h.redis.Wipe()
	err := os.RemoveAll(h.ownProgram())
	if err == nil && program != "" {
		err = os.Symlink(program, h.ownProgram())
	}
	if err != nil {
		h.t.Fatal(err)
	}
	h.redis.Run()
}

// upgradeAsAdvised upgrades the old servers whose notes ask for that.
func (s *agents) upgradeAsAdvised() {
	s.t.Helper()
	v := s.follow.View()
	for _, h := range s.hosts {
		n, _ := v.Node(h.name)
		if _, err := os.Stat(h.ownProgram()); err == nil && strings.Contains(n.Stat.Note, "upgrade") {
			s.t.Logf("upgrading %s: %s", h.name, n.Stat.Note)
			h.restartEmpty("")
		}
	}
}
