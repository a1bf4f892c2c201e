package release

import (
	"context"
	"fmt"
	"math/rand"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const dataFile = "data.tar.gz"

// settings make the recorded cluster drop old history, write several checkpoints,
// and have log entries after the last one.
func settings(bin string) testbed.Options {
	return testbed.Options{Binary: bin, History: 300, CheckpointBytes: 48 << 10}
}

// TestRecord writes the directory of a release: its source, the data of a cluster
// of its programs, and the output of its commands.
func TestRecord(t *testing.T) {
	need.Tier(t, need.All)
	dir := Recording()
	if dir == "" {
		return // only make release-snapshot records
	}
	old := buildIn(t, source(t, dir))
	recordData(t, dir, old)
	recordKeys(t, dir, old)
	recordEtcd(t, dir, old)
	c := reopen(t, dir, old.doozerd)
	recordCommands(t, dir, c, old)
	Keep(t, "http.txt", pages(t, c))
	Keep(t, "metrics.txt", metrics(t, c))
}

func recordData(t *testing.T, dir string, old programs) {
	c := testbed.Start(t, settings(old.doozerd))
	cl := c.Client()
	r := rand.New(rand.NewSource(1))
	write(t, cl, r)
	holders := startHolders(t, c, old)
	c.Node("c").Kill()
	rewrite(t, cl, r, 120)
	// Suspended holders send no heartbeats, so nothing changes while the files are
	// listed. When the data is opened, the holders are dead.
	for _, h := range holders {
		h.Signal(syscall.SIGSTOP)
	}
	was := readSettled(t, cl)
	for _, name := range []string{"a", "b"} {
		if status := c.Node(name).Term(); status != 0 {
			t.Errorf("node %s exited with status %d", name, status)
		}
	}
	for _, h := range holders {
		h.Signal(syscall.SIGKILL)
	}
	if err := was.save(dir); err != nil {
		t.Fatal(err)
	}
	packFiles(t, filepath.Join(dir, dataFile), filepath.Dir(c.Node("a").DataDir()), "a b c")
}

// packFiles writes the files and directories of dir with the given names to a tar.gz.
func packFiles(t *testing.T, archive, dir, names string) {
	t.Helper()
	// Logs are preallocated. Their zeros become holes, which take no space in the
	// archive.
	tar := exec.Command("sh", "-c", `mkdir holes && cp -a --sparse=always $0 holes && cd holes &&
		exec tar --format=pax --pax-option=delete=atime,delete=ctime --sparse --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 -c $0`, names)
	tar.Dir = dir
	data, err := tar.Output()
	if err != nil {
		t.Fatalf("tar: %v", err)
	}
	if err := pack(archive, data); err != nil {
		t.Fatal(err)
	}
}

// readSettled returns the contents of the store when they no longer change.
func readSettled(t *testing.T, cl *client.Client) contents {
	t.Helper()
	var was contents
	testbed.Eventually(t, readLimit, "the store stops changing", func() (bool, string) {
		before := was.rev
		was = read(t, cl, 0)
		return was.rev == before, fmt.Sprint("rev ", was.rev)
	})
	return was
}

// write creates files like those of users: values from 0 to 40 KiB with arbitrary
// bytes, names in other scripts, transactions, deletions, and a ring.
func write(t *testing.T, cl *client.Client, r *rand.Rand) {
	t.Helper()
	set := func(path, value string, opts ...client.WriteOption) int64 {
		rev, err := cl.Set(testContext(t), path, []byte(value), opts...)
		if err != nil {
			t.Fatalf("set %s: %v", path, err)
		}
		return rev
	}
	for i := range 60 {
		service := fmt.Sprintf("/app/%02d", i)
		files := []client.Op{
			client.SetOp(service+"/addr", fmt.Appendf(nil, "10.0.%d.%d:80%02d", i%4, i, i)),
			client.SetOp(service+"/config", fmt.Appendf(nil, "{\"workers\": %d,\n \"queue\": %q}\n", i, strings.Repeat("q", i))),
			client.SetOp(service+"/owner", []byte("team-"+string(rune('a'+i%7)))),
		}
		if i%5 == 0 {
			files = append(files, client.SetOp(service+"/empty", nil))
		}
		if _, err := cl.Txn(testContext(t), client.Txn{Do: files, Message: "from the old system"}); err != nil {
			t.Fatalf("txn of %s: %v", service, err)
		}
	}
	set("/motd", "back at noon")
	set("/bin", "\xff\x00\r\n\x80")
	set("/large", strings.Repeat("0123456789abcdef", 2560))
	set("/städte/Zürich/größe", "440000")
	set("/with space/and \"quotes\"", "x")
	set("/deep"+strings.Repeat("/x", 30), "deep")
	for i := range 40 {
		path := fmt.Sprintf("/gone/%d", i)
		set(path, "soon deleted")
		if i%4 != 0 {
			if _, err := cl.Del(testContext(t), path); err != nil {
				t.Fatalf("del %s: %v", path, err)
			}
		}
	}
	rev := set("/txn/a", "1")
	if _, err := cl.Txn(testContext(t), client.Txn{
		If: []client.Cond{client.Unchanged("/txn/a", rev), client.Missing("/txn/b")},
		Do: []client.Op{client.DelOp("/txn/a"), client.SetOp("/txn/b", []byte("2")), client.SetOp("/txn/c", []byte("3"))}, Message: "move a to b",
	}); err != nil {
		t.Fatalf("txn: %v", err)
	}
	nodes := map[string]ring.Spec{}
	for i := range 5 {
		nodes[fmt.Sprint("n", i)] = ring.Spec{Addr: fmt.Sprintf("10.0.0.%d:11211", i), Zone: string(rune('a' + i%3))}
	}
	if _, err := ring.Create(testContext(t), cl, "cache", &ring.File{Copies: 2, Spread: ring.SpreadZone, Nodes: nodes}); err != nil {
		t.Fatalf("ring: %v", err)
	}
	rewrite(t, cl, r, 200)
}

// rewrite changes existing files to give them a history.
func rewrite(t *testing.T, cl *client.Client, r *rand.Rand, changes int) {
	t.Helper()
	for i := range changes {
		path := fmt.Sprintf("/app/%02d/addr", r.Intn(60))
		if _, err := cl.Set(testContext(t), path, fmt.Appendf(nil, "10.1.0.%d:%d", r.Intn(250), i), client.Message("moved")); err != nil {
			t.Fatalf("set %s: %v", path, err)
		}
	}
}

// startHolders runs released doozer commands that hold locks, lead, wait or
// supervise. Each of them creates files.
func startHolders(t *testing.T, c *testbed.Cluster, old programs) []*testbed.Process {
	t.Helper()
	out := filepath.Join(t.TempDir(), "holders.log")
	var all []*testbed.Process
	for _, args := range []string{
		"lock --ttl 3s db/migrate", "lock --ttl 3s --why upgrade db/migrate", "lock --ttl 3s -n 3 rolling", "lock --ttl 3s --read shared",
		"elect --ttl 3s --value 10.0.0.1:80 scheduler", "run --ttl 3s --count 2 web",
	} {
		argv := append([]string{"-a", c.URI()}, strings.Fields(args)...)
		p, err := testbed.StartProcess(out, old.doozer, append(argv, "--", "sleep", "600")...)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
		testbed.Eventually(t, readLimit, args+" is in line", func() (bool, string) {
			lines := play(t, c.URI(), old, "doozer locks -o json; doozer run --list -o json | grep -v '\"state\":\"free\"'").output
			return strings.Count(lines, "\n") >= len(all), lines + testbed.Tail(out, 5)
		})
	}
	for _, line := range []string{"doozer lock --keep reboot/rack7", "doozer redis init --group cache 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379"} {
		if got := play(t, c.URI(), old, line); got.status != 0 {
			t.Fatalf("%s: status %d", line, got.status)
		}
	}
	return all
}

// reopen starts a cluster of doozerd on a copy of a release's data.
func reopen(t *testing.T, release, doozerd string) *testbed.Cluster {
	t.Helper()
	o := settings(doozerd)
	o.Dir = t.TempDir()
	unpack(t, filepath.Join(release, dataFile), o.Dir)
	return testbed.Start(t, o)
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}
