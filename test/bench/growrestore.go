package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client"
)

// growRestore measures the time and the peak memory of a backup of n files, of its
// restore, and of the start of the restored node.
func growRestore(ctx context.Context, d *doozer, c *client.Client, o *options, n int) (figures, error) {
	node := d.nodes()[0]
	dir := filepath.Dir(node.dir)
	cli := filepath.Join(dir, "doozer")
	if err := build("../..", "./cmd/doozer", cli); err != nil {
		return nil, err
	}
	if err := fillByDirectory(ctx, c, o, n, o.value); err != nil {
		return nil, err
	}
	f := figures{}
	file := filepath.Join(dir, "backup")
	defer os.Remove(file)

	o.progress.note("backup")
	if err := resetPeak(node.Pid()); err != nil {
		return nil, err
	}
	if err := measureCommand(f, "backup", exec.CommandContext(ctx, cli, "-a", d.target(), "backup", file)); err != nil {
		return nil, err
	}
	peak, err := peakMB(pidsOf(d))
	if err != nil {
		return nil, err
	}
	f["backup: node's peak MB"] = peak

	o.progress.note("restore")
	node.Kill()
	if err := os.RemoveAll(node.dir); err != nil {
		return nil, err
	}
	restore := exec.CommandContext(ctx, node.argv[0], "restore", "--from", file, "--data-dir", node.dir)
	if err := measureCommand(f, "restore", restore); err != nil {
		return nil, err
	}

	o.progress.note("start")
	start := time.Now()
	if err := restart(d, 0); err != nil {
		return nil, err
	}
	f["start s"] = time.Since(start).Seconds()
	f["start: peak MB"], err = peakMB(pidsOf(d))
	return f, err
}

// peakPoll is the interval at which measureCommand reads the peak memory.
const peakPoll = 2 * time.Millisecond

// measureCommand runs cmd, and adds its time and its peak memory to f. It reads the peak
// while cmd runs, because at the exit Linux reports at least the parent's peak.
func measureCommand(f figures, name string, cmd *exec.Cmd) error {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	syscall.Sync() // cmd must not wait for earlier writes
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	for {
		peak, err := peakMB([]int{cmd.Process.Pid})
		if err != nil { // it has exited
			break
		}
		f[name+": peak MB"] = peak
		time.Sleep(peakPoll)
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, &stderr)
	}
	f[name+" s"] = time.Since(start).Seconds()
	return nil
}

// resetPeak lowers the peak memory of a process to its current memory. See proc(5).
func resetPeak(pid int) error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
}
