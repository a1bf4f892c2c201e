package server

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/quota"
)

// python returns a Python interpreter with the grpc module.
func python(t *testing.T) string {
	for _, name := range []string{"python3", "/usr/bin/python3"} {
		if exec.Command(name, "-c", "import grpc, google.protobuf").Run() == nil {
			return name
		}
	}
	need.Skip(t, "no python3 has the modules grpc and google.protobuf (Debian: python3-grpcio)")
	return ""
}

// TestSketch runs examples/grpc/client.py. The first node accepts
// connections but never responds. The second loses the response to the second
// write.
func TestSketch(t *testing.T) {
	need.Tier(t, need.All)
	need.Program(t, "protoc")
	need.Program(t, "grpc_python_plugin")
	py := python(t)
	dir := t.TempDir()
	plugin, err := exec.LookPath("grpc_python_plugin")
	if err != nil {
		t.Fatal(err)
	}
	gen := exec.Command("protoc", "-I", "../proto", "--python_out="+dir, "--grpc_out="+dir, "--plugin=protoc-gen-grpc="+plugin, "doozer/v1/doozer.proto")
	if out, err := gen.CombinedOutput(); err != nil {
		t.Fatalf("protoc: %v\n%s", err, out)
	}
	listen := func() net.Listener {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { lis.Close() })
		return lis
	}
	silent, lis := listen(), listen()
	n := startOn(t, quota.Limits{}, lis)
	cmd := exec.CommandContext(testContext(t), py, "-B", "testdata/sketch.py", silent.Addr().String(), lis.Addr().String())
	cmd.Env = append(cmd.Environ(), "PYTHONPATH="+dir+":../examples/grpc")
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, outErr := cmd.StdoutPipe()
	in, inErr := cmd.StdinPipe()
	if err := errors.Join(outErr, inErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	expect := func(want ...string) {
		t.Helper()
		for _, w := range want {
			lines.Scan()
			if lines.Text() != w {
				t.Errorf("the client printed %q, want %q", lines.Text(), w)
			}
		}
	}
	expect("first 1")
	n.c.set(func(f *fakeConsensus) { f.loseWith = consensus.ErrUnknown })
	fmt.Fprintln(in)
	poll.Until(t, "the second write", func() bool { return n.machine.Rev() == 2 })
	// The write was applied, but its caller received no response. A retry with the
	// same id returns the original result.
	n.c.set(func(f *fakeConsensus) { f.loseWith = nil })
	expect("lost 2", "set 3", "again REV_MISMATCH 3", "directory ISDIR 0", "last 4", "silent NothingDone")
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, complaints.String())
	}
	if rev := n.machine.Rev(); rev != 4 {
		t.Errorf("rev %d after four writes", rev)
	}
}
