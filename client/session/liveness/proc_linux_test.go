package liveness

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// roleEnv makes TestOtherNamespaces play the holder or the waiter.
const roleEnv = "DOOZER_TEST_ROLE"

// A waiter never takes a running holder for exited, although /proc shows it another start time.
func TestOtherNamespaces(t *testing.T) {
	switch os.Getenv(roleEnv) {
	case "holder":
		playHolder(t)
		return
	case "waiter":
		playWaiter(t)
		return
	}
	need.Program(t, "unshare")
	const (
		// The holder runs until its pipe is closed.
		holder    = "env " + roleEnv + `=holder "$@"`
		waiter    = "env " + roleEnv + `=waiter "$@"`
		otherTime = "unshare --time --boottime 1000 --fork "
		ownProc   = "unshare --mount-proc "
	)
	for _, c := range []struct{ name, flags, script, want string }{
		{"same namespaces", "", holder + " | " + waiter, "waits for the exit"},
		{"same time namespace", "--time --boottime 1000 --fork", holder + " | " + waiter, "waits for the exit"},
		{"waiter in a time namespace", "", holder + " | " + otherTime + waiter, "waits for the TTL"},
		{"holder in a time namespace", "", otherTime + holder + " | " + waiter, "waits for the TTL"},
		{"waiter with another /proc", "--pid --kill-child", ownProc + holder + " | " + waiter, "waits for the TTL"},
		{"holder with another /proc", "--pid --kill-child", holder + " | " + ownProc + waiter, "waits for the TTL"},
	} {
		args := append(strings.Fields(c.flags), "--map-root-user", "sh", "-c", c.script, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		if out, err := exec.Command("unshare", args...).CombinedOutput(); err != nil || !strings.Contains(string(out), c.want) {
			t.Errorf("%s: %v, %q; want %q", c.name, err, out, c.want)
		}
	}
}

// playHolder prints its record again and again, until the waiter has exited.
func playHolder(t *testing.T) {
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	r := Record{V: 1, TTLms: MaxTTL.Milliseconds(), Host: host}
	r.Boot, r.NS, r.Procs = identify([]int{os.Getpid()})
	for err == nil {
		_, err = fmt.Printf("%s\n", recipe.JSON(r))
	}
}

// playWaiter reads a record, and prints what it concludes.
func playWaiter(t *testing.T) {
	line, err := bufio.NewReader(os.Stdin).ReadBytes('\n')
	if err != nil {
		t.Fatal(err)
	}
	r, err := ParseRecord(line)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*exitGrace+100*time.Millisecond)
	defer cancel()
	switch err := awaitExit(ctx, &r); err {
	case errOtherHost:
		fmt.Println("waits for the TTL")
	case context.DeadlineExceeded:
		fmt.Println("waits for the exit")
	default:
		t.Fatal("the holder counts as exited:", err)
	}
}
