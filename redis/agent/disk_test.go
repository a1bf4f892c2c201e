package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/sys/stall"
	"github.com/doozer-store/doozer/redis/position"
)

func TestRecordIsWrittenInPlace(t *testing.T) {
	n := node{cfg: Config{Dir: t.TempDir()}}
	path := filepath.Join(n.cfg.Dir, position.RecordFile)
	write := func(data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	store := func(offset int64) (os.FileInfo, []byte) {
		want := position.Record{ReplID: "x", Offset: offset}
		if err := (syncedRecords{openRecords(n.cfg.Dir)}).Store(position.RecordFile, want); err != nil {
			t.Fatal(err)
		}
		data, _ := os.ReadFile(path)
		var released position.Record
		if err := json.Unmarshal(data, &released); err != nil || released != want || n.record() != want {
			t.Fatalf("%q is read as %+v, and by released agents as %+v, %v", data, n.record(), released, err)
		}
		st, _ := os.Stat(path)
		return st, data
	}

	write([]byte(`{"run_id":"1","replica":true,"replid":"x","offset":7}`))
	if got := n.record(); got.Offset != 7 {
		t.Errorf("the record of a released agent is read as %+v", got)
	}
	first, old := store(1999)
	second, next := store(2000)
	if !os.SameFile(first, second) {
		t.Error("the second record is a new file")
	}
	for i := range next {
		torn := append(bytes.Clone(next[:i]), old[i:]...)
		write(torn)
		if got := n.record(); got.ReplID != "" && got.Offset != 1999 && got.Offset != 2000 {
			t.Fatalf("a record that is torn after %d bytes is read as %+v", i, got)
		}
	}
}

// stallableRecords lets a test stall the records of an agent.
type stallableRecords struct {
	mu      sync.Mutex
	stalled bool // only the test's goroutine uses it
}

// equip makes the next agents of n use the disk.
func (d *stallableRecords) equip(n *node) {
	n.started = func(a *Agent) {
		for name, f := range openRecords(n.cfg.Dir) {
			a.records[name] = stall.NewFile(f.Stored(), func(data []byte) error {
				d.mu.Lock()
				defer d.mu.Unlock()
				defer f.Wait()
				return f.Store(data)
			})
		}
	}
}

func (d *stallableRecords) stall() {
	d.mu.Lock()
	d.stalled = true
}

func (d *stallableRecords) resume() {
	if d.stalled {
		d.stalled = false
		d.mu.Unlock()
	}
}

// TestStalledDisk checks that a master with a stalled disk stays while it responds, and is replaced
// when it hangs.
func TestStalledDisk(t *testing.T) {
	t.Parallel()
	disks := map[string]*stallableRecords{"n1": {}, "n2": {}}
	g := newGroupWith(t, 2, nil, func(n *node) { disks[n.name].equip(n) }, "appendonly yes")
	m, v := g.awaitRecords(0)
	g.awaitReady(m)
	disks[m.name].stall()
	defer disks[m.name].resume()
	m.until("it reports the stall", func() bool {
		m.redis.Do("INCR", "n")
		now := g.f.View()
		n, _ := now.Node(m.name)
		return n.Stat.DiskStalled && n.Stat.Note == stalledNote
	})
	if now := g.f.View(); now.Epoch != v.Epoch {
		t.Fatalf("the register has changed to %+v", now.Register)
	}

	m.redis.Signal(syscall.SIGSTOP)
	if _, err := failover.SetConf(t.Context(), m.st, "g", func(c *failover.Conf) error { c.HangMs = 8000; return nil }); err != nil {
		t.Fatal(err)
	}
	g.awaitMaster(v.Epoch)
}

// TestGateWaitsForRecord checks that a master accepts no write while its disk says that its history
// has ended.
func TestGateWaitsForRecord(t *testing.T) {
	t.Parallel()
	var disk stallableRecords
	g := newGroupWith(t, 1, nil, disk.equip, "appendonly yes")
	m, v := g.awaitRecords(0)
	m.stop()
	disk.stall()
	defer disk.resume()
	m.start()
	m.awaitNote("waiting for the disk")
	if _, err := m.redis.Try("SET", "a", "1"); err == nil {
		t.Errorf("SET succeeded with the record %+v", m.record())
	}
	disk.resume()
	g.awaitMaster(v.Epoch)
}

// TestCopyOnStalledDisk checks for which reasons the loop leaves a copy whose disk stalls.
func TestCopyOnStalledDisk(t *testing.T) {
	for _, reason := range []string{"none", "stop", "register", "session"} {
		synctest.Test(t, func(t *testing.T) {
			must := func(_ int64, err error) {
				if err != nil {
					t.Fatal(err)
				}
			}
			st := fakestore.New().Client()
			register := failover.Register{State: failover.Running, Node: "m", Addr: "h:1", Session: "s"}
			must(st.Set(t.Context(), "/session/s", nil))
			must(st.Set(t.Context(), failover.Paths("g").Register(), register.Encode()))
			f, err := failover.Follow(t.Context(), st, "g")
			must(0, err)
			defer f.Close()
			v := f.View()
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			switch reason {
			case "stop":
				stop()
			case "register":
				must(st.Set(t.Context(), failover.Paths("g").Register(), register.Encode()))
			case "session":
				must(st.Del(t.Context(), "/session/s"))
			}
			c := copySaver{env: &env{f: f}}
			err = c.onDisk(ctx, &v, func() error {
				time.Sleep(2 * stall.Limit)
				return nil
			})
			if errors.Is(err, stall.ErrStalled) != (reason != "none") {
				t.Errorf("with the reason %q, onDisk = %v", reason, err)
			}
			time.Sleep(2 * stall.Limit)
		})
	}
}

// A FIFO without a writer stalls each read.
func TestStalledConfiguration(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "redis.conf")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	f := bootFenceCheck{state: &observedState{info: info{"config_file": path}}, warning: "the last one"}
	if why := f.check(t.Context(), &failover.View{}, true); why != "" || f.warning != "the last one" {
		t.Errorf("check = %q, with the warning %q", why, f.warning)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// A server must not join unchecked, so the first check waits for the disk.
func TestSlowConfigurationBeforeJoining(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "redis.conf")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(time.Second, func() { os.WriteFile(path, []byte("replicaof h 1"), 0o600) })
	var f bootFenceCheck
	if c, _ := f.read(path, false); c.source != "h 1" {
		t.Errorf("the configuration is %+v", c)
	}
}

// Each new file can leave zeros in the append-only file at a power cut. So the floor is written only
// while the store is lost, and only if there is one.
func TestFloorIsWrittenOnlyInOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := fakestore.New().Client()
		follower, err := failover.Follow(t.Context(), st, "g")
		if err != nil {
			t.Fatal(err)
		}
		defer follower.Close()
		file := stall.NewFile(nil, func([]byte) error { return nil })
		f := openFloorKeeper(&env{f: follower, records: recordFiles{floorFile: file}})
		go f.run(t.Context())
		f.record()
		f.raise(failover.Position{ReplID: "x", Offset: 7})
		time.Sleep(time.Minute)
		if data := file.Stored(); data != nil {
			t.Errorf("while the store responds, the file has %s", data)
		}
		st.Cut()
		time.Sleep(time.Minute)
		if got := openFloorKeeper(f.env).known.Offset; got != 7 {
			t.Errorf("in an outage, the file has the offset %d, want 7", got)
		}
	})
}
