package backup

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/bulk"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cluster"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/cmd/doozer/internal/lock"
	"github.com/doozer-store/doozer/cmd/doozer/internal/render"
)

var program = clitest.Of(Register, access.Register, bulk.Register, cluster.Register, files.Register, lock.Register, render.Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// TestRealBackup makes a backup during writes and restores it. It checks what a
// watcher and the holder of a lock observe, and lets the other nodes join again.
func TestRealBackup(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 3, "--swap-after", "1s")
	dir := t.TempDir()
	file := filepath.Join(dir, "store.backup")
	a := c.Node("a")
	for i := range 20 {
		clitest.Step{Line: fmt.Sprintf("set /f/%d before", i), Stdout: `\d+\n`}.Check(t, program, c.URI())
	}
	want := written(t, c.URI(), "/f/*")
	watch := program.Start(t, c.URI(), "watch", "/f/1", "--snapshot")
	watch.Matches(t, `/f/1 \d+ set 6\nbefore\n`)
	tmpl, page := filepath.Join(dir, "page.tmpl"), filepath.Join(dir, "page")
	if err := os.WriteFile(tmpl, []byte(`{{get "/f/1"}}{{range find "/new/*"}}, {{.Name}}{{end}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	render := program.Start(t, c.URI(), "render", tmpl, page)
	rendered := func(want string) {
		t.Helper()
		clitest.Until(c, "the page says "+want, func() (bool, string) {
			text, err := os.ReadFile(page)
			return string(text) == want, fmt.Sprintf("%s, %v", text, err)
		})
	}
	rendered("before")
	holder := program.Start(t, c.URI(), "lock", "job", "--", "sh", "-c", "echo held; exec sleep 1000")
	holder.Expect(t, "held\n")

	stop := make(chan struct{})
	stopped := make(chan int)
	go func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				stopped <- i
				return
			default:
				program.Do(c.URI(), "", "set", fmt.Sprintf("/w/%d", i), "x") // checked at the end of the test
			}
		}
	}()
	clitest.Step{Line: "backup " + file, Stdout: regexp.QuoteMeta(file) + `: rev \d+, \d+ files, .*\n`}.Check(t, program, c.URI())
	clitest.Step{Line: "backup -o json " + file + ".gz", Stdout: `\{"file":.*"doozer_backup":1,.*\}\n`}.Check(t, program, c.URI())
	close(stop)
	<-stopped
	for _, f := range []string{file, file + ".gz"} {
		if out := clitest.Doozerd(t, 0, "verify", f); !regexp.MustCompile(`rev +\d+ of 20`).MatchString(out) {
			t.Errorf("verify %s: %s", f, out)
		}
	}
	clitest.Step{Line: "set /f/0 lost", Stdout: `\d+\n`}.Check(t, program, c.URI())
	clitest.Step{Line: "del /f/2", Stdout: `\d+\n`}.Check(t, program, c.URI())
	lookAt(t, file, want, func(key string) {
		clitest.Step{Line: "revert /f/* --from " + key, Stdout: `\d+\n`}.Check(t, program, c.URI())
	})
	if got := written(t, c.URI(), "/f/*"); got != want {
		t.Errorf("files copied from the backup: %s\nwant %s", got, want)
	}
	var last int // number of concurrent writes in the first backup
	old := filepath.Join(dir, "copy")
	if out := clitest.Doozerd(t, 0, "restore", "--from", file, "--copy", "--data-dir", old, "--name", "a"); strings.Contains(out, "--node") {
		t.Errorf("a copy is to start with the file of the original: %s", out)
	}
	if out := clitest.Doozerd(t, 2, "restore", "--from", file, "--data-dir", old); !strings.Contains(out, "is not empty") {
		t.Errorf("restored into an existing directory: %s", out)
	}

	clitest.Step{Line: "set /f/1 lost", Stdout: `\d+\n`}.Check(t, program, c.URI())
	clitest.Step{Line: "set /new/file lost", Stdout: `\d+\n`}.Check(t, program, c.URI())
	watch.Matches(t, `/f/1 \d+ set 4\nlost\n`)
	rendered("lost, file")
	clitest.KillAll(c)
	restored := filepath.Join(dir, "restored")
	if out := clitest.Doozerd(t, 0, "restore", "--from", file, "--data-dir", restored, "--name", "a"); !strings.Contains(out, "every rev is higher by") {
		t.Errorf("restore: %s", out)
	}
	clitest.StartOn(t, a, restored)
	if got := written(t, a.Addr(), "/f/*"); got != want {
		t.Errorf("restored: %s\nwant %s", got, want)
	}
	for ; program.Do(a.Addr(), "", "get", fmt.Sprintf("/w/%d", last)).Status == 0; last++ {
	}
	if n := strings.Count(written(t, a.Addr(), "/w/*"), "/w/"); n != last {
		t.Errorf("the restored store has %d of the concurrent writes, want the first %d", n, last)
	}
	watch.Matches(t, `/f/1 \d+ set 6\nbefore\n`)
	watch.End(t)
	rendered("before")
	render.End(t)
	if status := <-holder.Status; status != cli.StatusLost {
		t.Errorf("holder of a lock: status %d, %s", status, holder.Stderr)
	}
	clitest.Step{Line: "status", Stdout: `cluster [0-9a-f]{32}, epoch \d{6,}, 1 of 1 reachable, .*`}.Check(t, program, a.Addr())

	for _, n := range c.Others(a) {
		c.Retire(n)
	}
	b := c.Join("b")
	c.Join("c")
	program.AwaitMembers(c, `( [abc] +voter.*){3}`) // ids follow the order of joining
	if got := written(t, b.Addr(), "/f/*"); got != want {
		t.Errorf("on a new node: %s\nwant %s", got, want)
	}
}

// lookAt checks that 'doozerd look' serves a backup with the files in want and
// their history. It then calls use with the key of the served store.
func lookAt(t *testing.T, file, want string, use func(key string)) {
	t.Helper()
	bin := clitest.Server(t)
	look := exec.Command(bin, "look", file)
	out, err := look.StdoutPipe()
	if err == nil {
		err = look.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer look.Wait()
	defer look.Process.Signal(syscall.SIGTERM)
	key := ""
	for lines := bufio.NewScanner(out); key == "" && lines.Scan(); {
		_, rest, _ := strings.Cut(lines.Text(), "DOOZER_URI='")
		key = strings.TrimSuffix(rest, "'")
	}
	if got := written(t, key, "/f/*"); got != want {
		t.Errorf("look at a backup: %s\nwant %s", got, want)
	}
	clitest.Step{Line: "log /f/1", Stdout: `\d{1,6} .*  set  /f/1  6\n`}.Check(t, program, key)
	use(key)
}

// TestRealBackupFails checks that a failed backup leaves no file with the final
// name.
func TestRealBackupFails(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	dir := t.TempDir()
	file, begun := filepath.Join(dir, "b"), filepath.Join(dir, "begun")
	gone := func(what string) {
		t.Helper()
		if _, err := os.Stat(file); err == nil {
			t.Errorf("%s left a backup", what)
		}
	}
	// If doozer is killed, the filter exits too.
	cmd := clitest.Command(t, "-a", c.URI(), "backup", "--filter", "touch "+begun+"; while kill -0 $PPID; do sleep 0.01; done 2>/dev/null", file)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	clitest.Until(c, "the backup has begun", func() (bool, string) { _, err := os.Stat(begun); return err == nil, "" })
	cmd.Process.Kill()
	cmd.Wait()
	gone("a kill")
	clitest.Step{Line: "backup --filter false " + file + "2", Status: 2, Stderr: `doozer: backup: --filter "false": exit status 1\n`}.Check(t, program, c.URI())
	full := exec.Command("sh", "-c", `exec "$0" "$@" >/dev/full`, cmd.Path, "-a", c.URI(), "backup", "-")
	if out, err := full.CombinedOutput(); err == nil || !strings.Contains(string(out), "no space left on device") {
		t.Errorf("full disk: %v, %s", err, out)
	}
	clitest.Step{Line: "backup " + filepath.Join(dir, "none", "b"), Status: 2}.Check(t, program, c.URI())
	clitest.Until(c, "the next backup is made", func() (bool, string) { // waits until the filter of the killed backup has exited
		inv := program.Do(c.URI(), "", "backup", file)
		return inv.Status == 0, inv.Stderr.String()
	})
	if names := clitest.Entries(t, dir); len(names) != 2 {
		t.Errorf("files: %q", names)
	}
}

// TestRealBackupWithKeys checks that a restored node needs the key of the original
// node.
func TestRealBackupWithKeys(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, admin := clitest.StartKeyed(t, 3)
	file, restored := filepath.Join(dir, "b"), filepath.Join(dir, "restored")
	clitest.Step{Line: "set /a x", Stdout: `\d+\n`}.Check(t, program, admin)
	some := filepath.Join(dir, "some.key")
	clitest.Step{Line: "access add some --read /a --out " + some, Stdout: `\d+\n`}.Check(t, program, admin)
	clitest.Step{Line: "backup " + file, Status: 2, Stderr: `.*denied: some may not read all of it.*`}.Check(t, program, some)
	clitest.Step{Line: "backup " + file, Stdout: `.*\n`}.Check(t, program, admin)
	clitest.KillAll(c)
	clitest.Doozerd(t, 0, "restore", "--from", file, "--data-dir", restored, "--name", "a")
	out := clitest.Doozerd(t, 2, "--data-dir", restored, "--listen", c.Node("a").Addr(), "--web", "false")
	if !strings.Contains(out, "start it with --node FILE") {
		t.Errorf("without the key: %s", out)
	}
	clitest.StartOn(t, c.Node("a"), restored)
	clitest.Until(c, "the restored node answers", func() (bool, string) {
		inv := program.Do(some, "", "get", "/a", "--timeout", (2 * time.Second).String())
		return inv.Stdout.String() == "x", inv.Stderr.String()
	})
}

// written returns the files of a glob with their values, without revs.
func written(t *testing.T, target, glob string) string {
	t.Helper()
	inv := program.Do(target, "", "find", glob, "--values")
	if inv.Status != 0 {
		t.Fatalf("find %s: %s", glob, &inv.Stderr)
	}
	return regexp.MustCompile(`(?m)^(/\S+) \d+`).ReplaceAllString(inv.Stdout.String(), "$1")
}

// TestRealRecover checks that a cluster can continue from the remaining nodes after
// it has permanently lost its majority.
func TestRealRecover(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 3)
	for i := range 20 {
		clitest.Step{Line: fmt.Sprintf("set /f/%d v%d", i, i), Stdout: `\d+\n`}.Check(t, program, c.URI())
	}
	want := written(t, c.URI(), "/f/*")
	a := c.Leader() // the leader has all acknowledged writes
	var lost []string
	for _, n := range c.Others(a) {
		lost = append(lost, n.Name)
	}
	dir := a.DataDir()
	into := filepath.Join(t.TempDir(), "new")
	recover := []string{"recover", "--data-dir", dir, "--into", into, "--lost", strings.Join(lost, ",")}
	if out := clitest.Doozerd(t, 2, recover...); !strings.Contains(out, "is in use") {
		t.Errorf("for a running node: %s", out)
	}
	a.Kill()
	if out := clitest.Doozerd(t, 2, recover...); !strings.Contains(out, "it is not lost") {
		t.Errorf("for running nodes: %s", out)
	}
	clitest.KillAll(c)
	if out := clitest.Doozerd(t, 0, "recover", "--data-dir", dir); !regexp.MustCompile(`log +ends at term \d+, index \d+\nrev +\d+ of 20`).MatchString(out) {
		t.Errorf("remaining nodes: %s", out)
	}
	out := clitest.Doozerd(t, 2, "recover", "--data-dir", dir, "--into", into, "--lost", lost[0])
	if !strings.Contains(out, "are a majority of a, b, c: start them") {
		t.Errorf("with a remaining majority: %s", out)
	}
	if out := clitest.Doozerd(t, 0, recover...); !strings.Contains(out, "Destroy the disks of "+strings.Join(lost, " and ")) {
		t.Errorf("recovered: %s", out)
	}
	clitest.StartOn(t, a, into)
	if got := written(t, a.Addr(), "/f/*"); got != want {
		t.Errorf("recovered: %s\nwant %s", got, want)
	}
}
