package checkpoint

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestKill kills a committing process at random moments. Each time the database
// must have one complete commit, which is not older than the last reported one.
func TestKill(t *testing.T) {
	need.Tier(t, need.All)
	for _, large := range []string{"", "1"} {
		t.Run("large="+large, func(t *testing.T) {
			t.Setenv(largeEnv, large)
			testKill(t)
		})
	}
}

func testKill(t *testing.T) {
	path := tempPath(t)
	for round := range 12 {
		reported := runAndKill(t, path, 1+rand.IntN(40))
		db, err := Open(path, Options{})
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		m := db.Meta()
		if m.Index < reported || m.Term != m.Index || !proto.Equal(m.ConfState, voters(m.Index)) {
			t.Fatalf("round %d: meta %+v, reported %d", round, m, reported)
		}
		n := 0
		err = db.Load(func(k, v []byte) error {
			n++
			if got := binary.BigEndian.Uint64(v); got != m.Index {
				return fmt.Errorf("%s has index %d, but meta has %d", k, got, m.Index)
			}
			return nil
		})
		if err != nil || n != 200+int(m.Index%2) {
			t.Fatalf("round %d: %d records at index %d: %v", round, n, m.Index, err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// runAndKill starts a child process, kills it after it has reported n commits, and
// returns the last index that it reported.
func runAndKill(t *testing.T, path string, n int) uint64 {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"="+path)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	last := uint64(0)
	lines := bufio.NewScanner(out)
	for i := 0; lines.Scan(); i++ {
		if last, err = strconv.ParseUint(lines.Text(), 10, 64); err != nil {
			t.Errorf("unexpected output of the child: %q", lines.Text())
		}
		if i == n {
			if err := cmd.Process.Kill(); err != nil {
				t.Error(err)
			}
		}
	}
	_ = cmd.Wait() // killed
	return last
}
