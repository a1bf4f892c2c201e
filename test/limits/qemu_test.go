package limits

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// guest is an emulated machine with one slow processor, one disk and no network device.
type guest struct {
	t      *testing.T
	kernel string
	root   string // the directory that becomes its disk
}

// newGuest returns a guest that has busybox and this test program.
func newGuest(t *testing.T) *guest {
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	for _, name := range []string{"qemu-system-x86_64", "busybox", "mkfs.ext4"} {
		need.Program(t, name)
	}
	g := &guest{t: t, root: t.TempDir()}
	g.command("./install")
	cache, err := os.UserCacheDir()
	g.check(err)
	g.kernel = filepath.Join(cache, "doozer-test/guest/vmlinuz")

	self, err := os.Executable()
	g.check(err)
	g.addProgram(self, "limits.test")
	g.addProgram("busybox", "busybox")
	g.addProgram("testdata/guest/init", "first")
	return g
}

// addProgram copies a program to /bin/name, and its libraries to their places.
func (g *guest) addProgram(program, name string) {
	path, err := exec.LookPath(program)
	g.check(err)
	g.command("install", "-D", path, filepath.Join(g.root, "bin", name))
	libraries, _ := exec.Command("ldd", path).Output() // fails if there are none
	for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
		g.command("install", "-D", library, filepath.Join(g.root, library))
	}
}

// run boots the guest, and runs this test program in it. Each node there may use nodeMemory bytes.
func (g *guest) run(nodeMemory int64, args ...string) {
	disk := filepath.Join(g.t.TempDir(), "disk")
	g.command("mkfs.ext4", "-q", "-E", "lazy_itable_init=0", "-d", g.root, disk, "16G")

	const quickBoot = "quiet mitigations=off highres=off norandmaps cryptomgr.notests init_on_alloc=0"
	boot := fmt.Sprintf("console=ttyS0 root=/dev/nvme0n1 rw rootwait init=/bin/first panic=-1 %s NODE_MEMORY=%d -- %s",
		quickBoot, nodeMemory, strings.Join(args, " "))
	const callersMemory = 2048 * mib
	qemu := exec.CommandContext(g.t.Context(), "qemu-system-x86_64",
		"-nodefaults", "-nic", "none", "-display", "none", "-serial", "stdio", "-no-reboot",
		"-accel", "tcg", "-m", fmt.Sprint((2*nodeMemory+callersMemory)/mib),
		"-icount", "shift=2", // an instruction takes 4 ns of the guest's time, however busy this machine is
		"-drive", "id=disk,if=none,format=raw,cache=unsafe,file="+disk, "-device", "nvme,drive=disk,serial=1",
		"-kernel", g.kernel, "-append", boot)
	var console bytes.Buffer
	qemu.Stdout = io.MultiWriter(&console, g.t.Output())
	qemu.Stderr = qemu.Stdout
	g.check(qemu.Run())
	if !strings.Contains(console.String(), "the test in the guest has exited with 0") {
		g.t.Error("the test in the guest has failed")
	}
}

func (g *guest) command(name string, args ...string) {
	g.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		g.t.Fatalf("%s: %v\n%s", name, err, out)
	}
}

func (g *guest) check(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}
