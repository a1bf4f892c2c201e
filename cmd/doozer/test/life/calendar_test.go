package life

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const year = 365 * fullDay

// wakeTime is the time that a cluster gets to recover after skipped time.
const wakeTime = 5 * time.Second

// leapingEnv is set for a test program that leapOverlay has changed.
const leapingEnv = "DOOZER_TEST_LEAPING"

// leap lengthens the next step of simulated time in such a program. The
// runtime reads and clears it while all goroutines of the test wait.
var leap time.Duration

func canLeap() bool { return os.Getenv(leapingEnv) != "" }

// TestLeaps runs the tests of dates again, with a clock that leaps while the nodes run.
func TestLeaps(t *testing.T) {
	need.Tier(t, need.Long)
	// With one processor, all overdue timers fire before a goroutine can change one. Otherwise
	// the runtime may find one left, and crash with "time went backwards".
	cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay", leapOverlay(t), "-vet=off", "-count=1", "-cpu=1", "-v", "-run", "^TestDates")
	cmd.Env = append(os.Environ(), leapingEnv+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// leapOverlay returns a file for go's -overlay. Package synctest stops at every timer, and has
// no way to skip time. So the overlay changes the line of the runtime that advances its clock.
func leapOverlay(t *testing.T) string {
	const (
		step     = "bubble.now = next\n"
		longStep = "bubble.now, leap = next+leap, 0\n"
		variable = "\n//go:linkname leap github.com/doozer-store/doozer/cmd/doozer/test/life.leap\nvar leap int64\n"
	)
	root, err := exec.Command("go", "env", "GOROOT").Output()
	must(t, err)
	original := filepath.Join(strings.TrimSpace(string(root)), "src/runtime/synctest.go")
	source, err := os.ReadFile(original)
	must(t, err)
	before, after, found := strings.Cut(string(source), step)
	if !found {
		t.Fatalf("%s lacks the line %q: adapt this function to the version of Go", original, step)
	}
	changed := filepath.Join(t.TempDir(), "synctest.go")
	must(t, os.WriteFile(changed, []byte(before+longStep+after+variable), 0o666))
	text, err := json.Marshal(object{"Replace": object{original: changed}})
	must(t, err)
	must(t, os.WriteFile(changed+".json", text, 0o666))
	return changed + ".json"
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// calendar is a cluster that runs only around the dates that matter.
type calendar struct {
	*doozertest.Cluster
	t     *testing.T
	admin string // the administrator's DOOZER_URI
}

// withCalendar calls f with a new cluster of three nodes.
func withCalendar(t *testing.T, o doozertest.Options, f func(*testing.T, *calendar)) {
	need.Tier(t, need.Long)
	o.Nodes = 3
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) { f(t, &calendar{c, t, c.URI()}) })
}

// skipTo returns at the given time. The clock leaps if it can. Otherwise the nodes are switched
// off meanwhile, and the caller must have closed its clients.
func (c *calendar) skipTo(date time.Time) {
	gap := time.Until(date) - wakeTime
	if canLeap() {
		leap = gap
		time.Sleep(time.Nanosecond)
		if leap != 0 {
			c.t.Fatal("the clock has not leapt")
		}
	} else {
		for _, n := range c.Nodes() {
			n.Crash()
		}
		time.Sleep(gap)
		for _, n := range c.Nodes() {
			n.Restart()
		}
	}
	time.Sleep(time.Until(date))
}

func (c *calendar) skip(d time.Duration) { c.skipTo(time.Now().Add(d)) }

// run runs a command line, and returns all of its output.
func (c *calendar) run(uri, line string) (output string, status int) {
	var stdout, stderr bytes.Buffer
	cmd := cli.New([]string{"DOOZER_URI=" + uri}, strings.NewReader(""), &stdout, &stderr)
	cmd.Options = []client.Option{client.WithDialOptions(grpc.WithContextDialer(c.Dial))}
	status = cmd.Run(c.t.Context(), verbs(cmd), strings.Fields(line))
	return stdout.String() + stderr.String(), status
}

// doozer is like run, for a command of the administrator that must succeed.
func (c *calendar) doozer(line string) string {
	c.t.Helper()
	out, status := c.run(c.admin, line)
	if status != 0 {
		c.t.Fatalf("on %v: doozer %s: status %d: %s", time.Now().UTC(), line, status, out)
	}
	return out
}

// match expects a match of pattern in text, and returns its last group.
func (c *calendar) match(text, pattern string) string {
	c.t.Helper()
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		c.t.Fatalf("on %v: got %q, want %q", time.Now().UTC(), text, pattern)
	}
	return m[len(m)-1]
}

// warns expects a warning in the status.
func (c *calendar) warns(pattern string) {
	c.t.Helper()
	out, _ := c.run(c.admin, "status")
	c.match(out, pattern)
}

// calm expects a status that reaches all nodes, and has no line beyond its table.
func (c *calendar) calm() {
	c.t.Helper()
	const headingLines = 3
	out := c.doozer("status")
	if !strings.Contains(out, "3 of 3 reachable") || strings.Count(out, "\n") != headingLines+len(c.Nodes()) {
		c.t.Fatalf("on %v, the status is\n%s", time.Now().UTC(), out)
	}
}
