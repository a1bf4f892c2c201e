package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// disk is a real filesystem in a file, for the Redis and the agent of one host.
type disk struct {
	t          *testing.T
	image, dir string
}

// disks has the disks of a group by the names of their hosts.
type disks map[string]*disk

// startOnDisks starts a group with the default settings. Each host has append-only files, on
// a filesystem of the given kind. equip may be nil.
func startOnDisks(t *testing.T, kind string, equip func(*host)) (*group, disks) {
	need.Tier(t, need.Long)
	if os.Getuid() != 0 {
		t.Skip("only root can mount a filesystem")
	}
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	all := disks{"a": newDisk(t, kind), "b": newDisk(t, kind), "c": newDisk(t, kind)}
	g := startSystem(t, "doozer", fault{keys: true, equip: func(h *host) {
		h.dir = filepath.Join(all[h.name].dir, "agent")
		h.redis.Kill()
		h.redis.Append("appendonly yes\ndir " + all[h.name].dir)
		h.redis.Run()
		if equip != nil {
			equip(h)
		}
	}})
	t.Cleanup(all.thaw) // otherwise the processes could not exit
	return g, all
}

func newDisk(t *testing.T, kind string) *disk {
	need.Program(t, "mkfs."+kind)
	d := &disk{t: t, image: filepath.Join(t.TempDir(), "image"), dir: t.TempDir()}
	d.run("truncate", "-s", "1G", d.image) // large enough for blocks of 4 KiB
	d.run("mkfs."+kind, "-q", d.image)
	d.run("mount", "-o", "loop", d.image, d.dir)
	t.Cleanup(func() { d.run("umount", "--lazy", d.dir) })
	d.run("mkdir", filepath.Join(d.dir, "agent"))
	return d
}

func (d *disk) run(program string, args ...string) {
	d.t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
}

// freeze makes all writes wait, without a way to interrupt them.
func (d *disk) freeze() { d.run("fsfreeze", "--freeze", d.dir) }

func (all disks) thaw() {
	for _, d := range all {
		_ = exec.Command("fsfreeze", "--unfreeze", d.dir).Run() // it fails for a disk that is not frozen
	}
}

// cut stops the filesystem. What it has not written yet is lost, also from its journal.
func (d *disk) cut() {
	d.t.Helper()
	const shutdown, noFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, which XFS shares
	f, err := os.Open(d.dir)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noFlush); err != nil {
		d.t.Fatal(err)
	}
}

// remount recovers the filesystem after a cut.
func (d *disk) remount() {
	d.run("umount", d.dir)
	d.run("mount", "-o", "loop", d.image, d.dir)
}
