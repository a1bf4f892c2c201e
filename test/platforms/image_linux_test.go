package platforms

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/version"
)

// image holds the files and settings of packaging/Containerfile.
type image struct {
	root            string
	user            syscall.Credential
	env             []string
	entrypoint, cmd []string
}

// buildContext runs packaging/image, and returns the directory that it gives to its builder.
func buildContext(t *testing.T) string {
	dir := t.TempDir()
	context := filepath.Join(dir, "context")
	builder := fmt.Sprintf("#!/bin/sh\nfor last; do :; done\ncp -a \"$last\" '%s'\n", context)
	check(t, os.WriteFile(filepath.Join(dir, "buildah"), []byte(builder), 0o755))
	cmd := exec.Command("../../packaging/image", "doozer")
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	run(t, cmd)
	return context
}

// buildImage follows the Containerfile. It knows only the instructions that the file uses.
func buildImage(t *testing.T) *image {
	context := buildContext(t)
	img := &image{root: t.TempDir()}
	check(t, os.Chmod(img.root, 0o755))
	text, err := os.ReadFile("../../packaging/Containerfile")
	check(t, err)
	for line := range strings.Lines(string(text)) {
		instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch instruction {
		case "COPY":
			img.copy(t, context, strings.Fields(rest))
		case "USER":
			_, err = fmt.Sscanf(rest, "%d:%d", &img.user.Uid, &img.user.Gid)
		case "ENV":
			img.env = strings.Fields(rest)
		case "ENTRYPOINT":
			err = json.Unmarshal([]byte(rest), &img.entrypoint)
		case "CMD":
			err = json.Unmarshal([]byte(rest), &img.cmd)
		case "#", "VOLUME", "EXPOSE":
		default:
			if line != "FROM scratch\n" && line != "STOPSIGNAL SIGTERM\n" {
				t.Fatalf("this test can't follow the line %q", line)
			}
		}
		check(t, err)
	}
	return img
}

func (img *image) copy(t *testing.T, context string, args []string) {
	owner, owned := strings.CutPrefix(args[0], "--chown=")
	if owned {
		args = args[1:]
	}
	last := len(args) - 1
	target := filepath.Join(img.root, args[last])
	for _, source := range args[:last] {
		run(t, exec.Command("cp", "-a", filepath.Join(context, source), target))
	}
	if owned && os.Getuid() == 0 {
		run(t, exec.Command("chown", "-R", owner, target))
	}
}

// command returns a command that sees only the image's files, as the image's user.
func (img *image) command(args ...string) *exec.Cmd {
	attr := &syscall.SysProcAttr{Chroot: img.root, Credential: &img.user, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		// The test's user plays the image's, and so owns all its files.
		attr.Cloneflags = syscall.CLONE_NEWUSER
		attr.UidMappings = []syscall.SysProcIDMap{{ContainerID: int(img.user.Uid), HostID: os.Getuid(), Size: 1}}
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: int(img.user.Gid), HostID: os.Getgid(), Size: 1}}
	}
	return &exec.Cmd{Path: args[0], Args: args, Env: img.env, Dir: "/", SysProcAttr: attr}
}

// TestImage starts a node as docs/install.md does, and again with the same volume.
func TestImage(t *testing.T) {
	need.Tier(t, need.Long)
	img := buildImage(t)
	if help := run(t, img.command(append(img.entrypoint, img.cmd...)...)); !strings.Contains(help, "--data-dir") {
		t.Errorf("without arguments, the image prints:\n%s", help)
	}
	if got := run(t, img.command("/doozer", "version")); !strings.Contains(got, version.Number) {
		t.Errorf("the version is %q, want %s", got, version.Number)
	}

	addr := loopback.Addr(t)
	withNode := func(f func()) {
		var log output.Buffer
		node := img.command(append(img.entrypoint, "--data-dir", "/data/node", "--listen", addr, "--web", loopback.Addr(t), "--insecure")...)
		node.Stderr = &log
		check(t, node.Start())
		defer node.Process.Kill()
		cluster.Eventually(t, cluster.StartLimit, "the node serves", func() (bool, string) {
			return img.command("/doozer", "-a", addr, "rev").Run() == nil, log.String()
		})
		f()
		check(t, node.Process.Signal(syscall.SIGTERM))
		if err := node.Wait(); err != nil {
			t.Fatalf("after SIGTERM: %v\n%s", err, &log)
		}
	}
	withNode(func() { run(t, img.command("/doozer", "-a", addr, "set", "/app/limit", "10")) })
	withNode(func() {
		if got := run(t, img.command("/doozer", "-a", addr, "get", "/app/limit")); got != "10" {
			t.Errorf("get printed %q, want 10", got)
		}
	})
}
