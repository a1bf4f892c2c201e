package kubernetes

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// oldRelease is the commit of version 0.10.0.
const oldRelease = "58bc206b"

var oldSource = flag.String("old-source", "", "`directory` with the source of 0.10.0; the test sets this when it enters the sandbox")

var baseImage = flag.String("base-image", "", "`file` with a Debian system; the test sets this when it enters the sandbox")

// enterSandbox runs the test again in a sandbox.
func enterSandbox(t *testing.T) {
	programs.DependOn(t, "../..")
	cache, err := os.UserCacheDir()
	check(t, err)
	installed := cache + "/doozer-test/kubernetes" // see the script install
	path := []string{installed + "/conda/bin", installed + "/debian/usr/bin", os.Getenv("PATH"), installed + "/debian/usr/lib/cni"}
	t.Setenv("PATH", strings.Join(path, ":"))
	for _, program := range []string{"kubelet", "containerd", "host-local", "crun", "buildah", "podman", "catatonit", "prometheus", "rclone"} {
		need.Program(t, program)
	}
	old := t.TempDir()
	// The sandbox has no network, so go list downloads the modules.
	shell{T: t, dir: "../.."}.run(`git archive %[1]s | tar -x -C %[2]q
		go list -deps ./cmd/doozer ./cmd/doozerd
		go list -C %[2]q -deps ./cmd/doozer ./cmd/doozerd`, oldRelease, old)
	caches := strings.Split(shell{T: t}.run("go env GOCACHE GOMODCACHE"), "\n")
	args := []string{
		"env", "PATH=" + os.Getenv("PATH"), "GOCACHE=" + caches[0], "GOMODCACHE=" + caches[1], "./sandbox",
		"env", "DOOZER_TEST_TIER=3", os.Args[0], "-test.parallel=10", "-old-source=" + old,
		"-base-image=" + installed + "/bookworm-amd64.tar",
	}
	for _, name := range []string{"test.run", "test.skip", "test.timeout", "test.v", "old-probe"} {
		args = append(args, fmt.Sprintf("-%s=%s", name, flag.Lookup(name).Value))
	}
	if os.Getuid() != 0 {
		args = append([]string{"sudo", "-n"}, args...)
	}
	sandbox := exec.Command(args[0], args[1:]...)
	sandbox.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	sandbox.Stdout = t.Output()
	sandbox.Stderr = sandbox.Stdout
	check(t, sandbox.Run())
}

// checkSealed checks that neither the test nor a kubelet may change the real machine.
func checkSealed(t *testing.T) {
	writable := shell{T: t}.run(`kubelets=$(pgrep -x kubelet)
		for pid in $$ $kubelets; do
			find /proc/$pid/root/{etc,sys/kernel,sys/fs/cgroup,proc/sys/vm/swappiness} -maxdepth 0 -writable
		done`)
	if writable != "" {
		t.Fatalf("the sandbox can write to:\n%s", writable)
	}
}

// buildImages pushes the images of this tree and of the writer. It copies the programs
// of this tree to a directory in PATH.
func buildImages(t *testing.T) {
	tree, err := filepath.Abs("../..")
	check(t, err)
	sh := shell{T: t, dir: tree}
	sh.run("git config --global safe.directory %q", tree) // it may belong to the user of sudo
	sh.enter(section(t, "Build the image")[0])
	sh.run("podman push registry.example.com/doozer:{v1,v2}") // the same image with a second tag
	sh.copyPrograms("v1")
	sh.pushWriter()
	t.Setenv("PATH", os.Getenv("HOME")+"/v1:"+os.Getenv("PATH"))
}

// pushWriter builds and pushes the image of the writer. The shell must be at the top of the tree.
func (s shell) pushWriter() {
	s.run(`mkdir ~/writer
		CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o ~/writer ./test/kubernetes/writer
		printf 'FROM scratch\nCOPY writer /\n' >~/writer/Containerfile
		buildah build -t %[1]s ~/writer
		buildah push %[1]s`, writerImage)
}

// repository is the name of doozer's images, without a tag.
const repository = "registry.example.com/doozer"

// pushRelease builds and pushes the image of an earlier release.
func (s shell) pushRelease(source, tag string) {
	s.run("make -C %q image IMAGE=%[2]s && podman push %[2]s", source, repository+":"+tag)
}

// copyPrograms copies the programs of an image to $HOME/TAG.
func (s shell) copyPrograms(tag string) {
	s.run(`mkdir ~/%[2]s; cp "$(buildah mount "$(buildah from %[1]s:%[2]s)")"/doozer{,d} ~/%[2]s`, repository, tag)
}
