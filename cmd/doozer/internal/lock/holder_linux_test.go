package lock

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// Between two heartbeats, neither doozer nor its guard wakes up, also in a terminal.
func TestRealHolderSleeps(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	var holders []int
	for _, verb := range []string{"lock a", "elect b", "run --count 1 c"} {
		ours, tty := clitest.OpenTerminal(t)
		doozer := clitest.Command(t, append(strings.Fields("-a "+c.URI()+" "+verb), "--", "sh", "-c", "echo; exec sleep 1000")...)
		doozer.Stdin, doozer.Stdout = tty, tty
		doozer.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		if err := doozer.Start(); err != nil {
			t.Fatal(err)
		}
		defer doozer.Wait()
		defer doozer.Process.Kill()
		hang := time.AfterFunc(clitest.Patience, func() { tty.Close(); doozer.Process.Kill() })
		if _, err := ours.Read(make([]byte, 1)); !hang.Stop() || err != nil {
			t.Fatalf("%s has not started its command: %v", verb, err)
		}
		holders = append(holders, doozer.Process.Pid)
	}
	for _, pid := range holders {
		guard := childOf(t, pid)
		last, changed := "", time.Now()
		clitest.Until(c, "the holder sleeps for more than a second", func() (bool, string) {
			if now := threadTimes(t, pid) + threadTimes(t, guard); now != last {
				last, changed = now, time.Now()
			}
			return time.Since(changed) > 1200*time.Millisecond, last
		})
	}
}

// threadTimes returns a text that changes whenever a thread of a process runs.
func threadTimes(t *testing.T, pid int) string {
	var all []byte
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	for _, file := range files {
		text, _ := os.ReadFile(file) // the thread may have exited
		all = append(all, text...)
	}
	if len(all) == 0 {
		t.Fatalf("process %d has no threads", pid)
	}
	return string(all)
}
