package failover

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

var cuts = flag.Int("cuts", 3, "`number` of power cuts for each filesystem in TestPowerCuts")

// settleTime is the time that the manual gives the agents to record the files of a new master.
const settleTime = 10 * time.Second

// TestPowerCuts cuts the filesystems of all hosts under a job queue, and starts the servers as the
// manual does. The group must continue without an operator.
func TestPowerCuts(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			g, all := startOnDisks(t, kind, nil)
			queue := bullQueue(t, "BullMQ", advised(t, "BullMQ")+ioredisSentinels(g.system.(*agents).fronts))
			seed := need.Seed()
			rng := rand.New(rand.NewPCG(seed, 0))
			zeros := 0
			f := fault{name: "power-cut", mayStay: true, harm: func(t *trial) {
				queue.awaitJobs(t.t)
				time.Sleep(settleTime + time.Duration(rng.Int64N(int64(2*time.Second))))
				t.cutPower(all)
				for _, d := range all {
					if d.endsInZeros() {
						zeros++
					}
					d.run("../../packaging/systemd/doozer-redis-repair", filepath.Join(d.dir, "appendonlydir"))
					d.deleteCopies()
				}
				t.store.start()
				t.startAll()
			}}
			for i := range *cuts {
				judge(t, f, g.run(f, i))
			}
			queue.awaitJobs(t)
			t.Logf("seed %d: after %d cuts, %d of %d files ended in zeros", seed, *cuts, zeros, *cuts*hosts)
		})
	}
}

// cutPower stops all processes before the disks, so that none sees an error. The store's nodes are
// only killed.
func (g *group) cutPower(all disks) {
	for _, h := range g.hosts {
		h.signalSidecar(syscall.SIGSTOP)
		h.redis.Signal(syscall.SIGSTOP)
	}
	for _, d := range all {
		d.cut()
	}
	g.store.kill()
	for _, h := range g.hosts {
		h.killSidecar()
		h.redis.Kill()
		all[h.name].remount()
	}
}

// endsInZeros reports whether a part of the append-only file ends in a zero.
func (d *disk) endsInZeros() bool {
	parts, _ := filepath.Glob(filepath.Join(d.dir, "appendonlydir", "*.incr.aof"))
	for _, part := range parts {
		data, err := os.ReadFile(part)
		if err != nil {
			d.t.Fatal(err)
		}
		if bytes.HasSuffix(data, []byte{0}) {
			return true
		}
	}
	return false
}

// deleteCopies deletes the saved copies, since a sixth in a week would keep the server out.
func (d *disk) deleteCopies() {
	copies, _ := filepath.Glob(filepath.Join(d.dir, "agent", "kept-*.rdb"))
	for _, path := range copies {
		if err := os.Remove(path); err != nil {
			d.t.Fatal(err)
		}
	}
}
