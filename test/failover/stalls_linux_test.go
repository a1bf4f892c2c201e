package failover

import (
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"
)

// blockLog gives the agent a stderr that is full, and that nobody reads.
func blockLog(h *host) {
	path := filepath.Join(h.t.TempDir(), "stderr")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		h.t.Fatal(err)
	}
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { syscall.Close(fd) })
	for err == nil {
		_, err = syscall.Write(fd, make([]byte, 4096))
	}
	h.wrapAgent(fmt.Sprintf("exec 2>%q", path))
}

// TestStalls demands failovers while disks and logs stall, and none after a short stall.
func TestStalls(t *testing.T) {
	g, all := startOnDisks(t, "ext4", blockLog)
	thaw := func(*trial) { all.thaw() }
	for _, f := range []fault{
		{name: "blocked-logs", harm: func(t *trial) { t.old.redis.Signal(syscall.SIGKILL) }},
		{name: "stalled-master", heal: thaw, harm: func(t *trial) { all[t.old.name].freeze() }},
		{name: "stalled-replica", heal: thaw, harm: func(t *trial) {
			all[t.others[0].name].freeze()
			t.until("its agent reports a problem", func() bool {
				v := t.system.(*agents).follow.View()
				n, _ := v.Node(t.others[0].name)
				return n.Stat.Note != ""
			})
			t.old.redis.Signal(syscall.SIGKILL)
		}},
		{name: "short-stall", mayStay: true, harm: func(t *trial) {
			for _, d := range all {
				d.freeze()
			}
			time.Sleep(hostPause)
			all.thaw()
			t.awaitWrites(time.Now(), 10*enough)
			if t.accept.rejected(t.old.name) {
				t.t.Error("the master has rejected a write")
			}
		}},
	} {
		o := g.run(f, 0)
		judge(t, f, o)
		if f.mayStay && o.failovers > 0 {
			t.Errorf("%s: there was a failover", f.name)
		}
	}
}

// rejected reports whether a server has rejected any probe.
func (a *acceptanceLog) rejected(server string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.all[server], func(m writeResult) bool { return !m.ok })
}
