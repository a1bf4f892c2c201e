package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/store"
)

// bulkBench runs the real doozer against a new node.
type bulkBench struct {
	*testing.B
	node *testbed.Cluster
}

func newBulkBench(b *testing.B) bulkBench {
	return bulkBench{b, testbed.Start(b, testbed.Options{Binary: programs.Doozerd(b), Nodes: 1})}
}

// measure runs a command line, and reports its processor time as name.
func (b bulkBench) measure(name string, status int, args ...string) {
	cmd := exec.Command(programs.Doozer(b), append(args, "-a", b.node.URI(), "--timeout", "5m")...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != status {
		b.Fatalf("%s: %v: %s", name, err, &stderr)
	}
	b.ReportMetric((cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), "cpu-s/"+name)
}

func (b bulkBench) rev() int64 {
	rev, err := b.node.Client().Rev(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	return rev
}

// saveDump saves a dump of count files below /a between two other lines, and returns its name.
func (b bulkBench) saveDump(first string, count int, value, last string) string {
	f, err := os.Create(filepath.Join(b.TempDir(), "dump"))
	if err != nil {
		b.Fatal(err)
	}
	w := bufio.NewWriter(f)
	fmt.Fprintln(w, first)
	for i := range count {
		fmt.Fprintf(w, `{"path":"/a/%03d/%06d","value":"%s"}`+"\n", i/1000, i, value)
	}
	fmt.Fprintln(w, last)
	if err := errors.Join(w.Flush(), f.Close()); err != nil {
		b.Fatal(err)
	}
	return f.Name()
}

// BenchmarkBulk measures the verbs that change many files, within one transaction and beyond it.
// Run it with -benchtime 1x.
func BenchmarkBulk(b *testing.B) {
	for _, count := range []int{20_000, 200_000} {
		b.Run(fmt.Sprint(count), func(tb *testing.B) {
			b := newBulkBench(tb)
			b.measure("load", cli.StatusDone, "load", b.saveDump("", count, "new value", ""))
			local := filepath.Join(b.TempDir(), "local")
			b.measure("dump-dir", cli.StatusDone, "dump", "--dir", local, "/a")
			b.measure("overwrite", cli.StatusDone, "load", "--overwrite", b.saveDump("", count, "old value", ""))
			before := b.rev()
			b.measure("apply", cli.StatusDone, "apply", local, "/a", "--yes")
			applied := b.rev()
			b.measure("undo", cli.StatusDone, "undo", fmt.Sprintf("%d-%d", before+1, applied), "--only", "/a")
			b.measure("revert", cli.StatusDone, "revert", "/a", "--to", fmt.Sprint(applied))
			b.measure("cp", cli.StatusDone, "cp", "-r", "/a", "/b")
			b.measure("mv", cli.StatusDone, "mv", "/b", "/c")
			b.measure("del", cli.StatusDone, "del", "-r", "/c")
			followed := b.saveDump(`{"follow":"/a/**","cluster":"aa","epoch":1}`, count, "value", `{"complete":7}`)
			b.measure("mirror", cli.StatusError, "load", "--under", "/mirror", followed) // it fails at the end of its input
			if _, err := b.node.Client().Stat(b.Context(), "/mirror/a"); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// BenchmarkLoadTooLarge measures how soon load refuses 600 MB for a store of 64 MiB.
func BenchmarkLoadTooLarge(tb *testing.B) {
	b := newBulkBench(tb)
	if _, err := b.node.Client().Set(b.Context(), store.LimitsFile, []byte("/ 64MiB")); err != nil {
		b.Fatal(err)
	}
	dump := b.saveDump("", 600, strings.Repeat("x", 1e6), "")
	for b.Loop() {
		b.measure("load", cli.StatusError, "load", dump)
	}
}
