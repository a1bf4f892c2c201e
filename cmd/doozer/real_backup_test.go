package main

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

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// TestRealBackup makes a backup during writes and restores it. It checks what a
// watcher and the holder of a lock observe, and lets the other nodes join again.
func TestRealBackup(t *testing.T) {
	t.Parallel()
	c := startReal(t, 3, "--swap-after", "1s")
	dir := t.TempDir()
	file, a := filepath.Join(dir, "store.backup"), c.Node("a")
	for i := range 20 {
		step{line: fmt.Sprintf("set /f/%d before", i), stdout: `\d+\n`}.check(t, c.URI())
	}
	want := written(t, c.URI(), "/f/*")
	watch := startAt(t, c.URI(), "watch", "/f/1")
	tmpl, page := filepath.Join(dir, "page.tmpl"), filepath.Join(dir, "page")
	if err := os.WriteFile(tmpl, []byte(`{{get "/f/1"}}{{range find "/new/*"}}, {{.Name}}{{end}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	render := startAt(t, c.URI(), "render", tmpl, page)
	rendered := func(want string) {
		t.Helper()
		until(c, "the page says "+want, func() (bool, string) {
			text, err := os.ReadFile(page)
			return string(text) == want, fmt.Sprintf("%s, %v", text, err)
		})
	}
	rendered("before")
	holder := startAt(t, c.URI(), "lock", "job", "--", "sh", "-c", "echo held; exec sleep 1000")
	holder.Expect(t, "held\n")

	stop, stopped := make(chan struct{}), make(chan int)
	go func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				stopped <- i
				return
			default:
				doozerAt(c.URI(), "", "set", fmt.Sprintf("/w/%d", i), "x") // checked at the end of the test
			}
		}
	}()
	step{line: "backup " + file, stdout: regexp.QuoteMeta(file) + `: rev \d+, \d+ files, .*\n`}.check(t, c.URI())
	step{line: "backup -o json " + file + ".gz", stdout: `\{"file":.*"doozer_backup":1,.*\}\n`}.check(t, c.URI())
	close(stop)
	<-stopped
	for _, f := range []string{file, file + ".gz"} {
		if out := doozerd(t, 0, "verify", f); !regexp.MustCompile(`rev +\d+ of 20`).MatchString(out) {
			t.Errorf("verify %s: %s", f, out)
		}
	}
	step{line: "set /f/0 lost", stdout: `\d+\n`}.check(t, c.URI())
	step{line: "del /f/2", stdout: `\d+\n`}.check(t, c.URI())
	lookAt(t, file, want, func(key string) {
		step{line: "revert /f/* --from " + key, stdout: `\d+\n`}.check(t, c.URI())
	})
	if got := written(t, c.URI(), "/f/*"); got != want {
		t.Errorf("files copied from the backup: %s\nwant %s", got, want)
	}
	var last int // number of concurrent writes in the first backup
	old := filepath.Join(dir, "copy")
	doozerd(t, 0, "restore", "--from", file, "--copy", "--data-dir", old, "--name", "a")
	if out := doozerd(t, 2, "restore", "--from", file, "--data-dir", old); !strings.Contains(out, "is not empty") {
		t.Errorf("restored into an existing directory: %s", out)
	}

	step{line: "set /f/1 lost", stdout: `\d+\n`}.check(t, c.URI())
	step{line: "set /new/file lost", stdout: `\d+\n`}.check(t, c.URI())
	watch.Matches(t, `/f/1 \d+ set 4\nlost\n`)
	rendered("lost, file")
	killAll(c)
	restored := filepath.Join(dir, "restored")
	if out := doozerd(t, 0, "restore", "--from", file, "--data-dir", restored, "--name", "a"); !strings.Contains(out, "every rev is higher by") {
		t.Errorf("restore: %s", out)
	}
	startOn(t, a, restored)
	if got := written(t, a.Addr(), "/f/*"); got != want {
		t.Errorf("restored: %s\nwant %s", got, want)
	}
	for ; doozerAt(a.Addr(), "", "get", fmt.Sprintf("/w/%d", last)).Status == 0; last++ {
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
	step{line: "status", stdout: `cluster [0-9a-f]{32}, epoch \d{6,}, 1 of 1 reachable, .*`}.check(t, a.Addr())

	for _, n := range c.Others(a) {
		c.Retire(n)
	}
	b := c.Join("b")
	c.Join("c")
	members(c, `( [abc] +voter.*){3}`) // ids follow the order of joining
	if got := written(t, b.Addr(), "/f/*"); got != want {
		t.Errorf("on a new node: %s\nwant %s", got, want)
	}
}

// lookAt checks that 'doozerd look' serves a backup with the files in want and
// their history. It then calls use with the key of the served store.
func lookAt(t *testing.T, file, want string, use func(key string)) {
	t.Helper()
	bin := buildServer(t)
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
	step{line: "log /f/1", stdout: `\d{1,6} .*  set  /f/1  6\n`}.check(t, key)
	use(key)
}

// TestRealBackupFails checks that a failed backup leaves no file with the final
// name.
func TestRealBackupFails(t *testing.T) {
	t.Parallel()
	c := startReal(t, 1)
	dir := t.TempDir()
	file, begun := filepath.Join(dir, "b"), filepath.Join(dir, "begun")
	gone := func(what string) {
		t.Helper()
		if _, err := os.Stat(file); err == nil {
			t.Errorf("%s left a backup", what)
		}
	}
	// If doozer is killed, the filter exits too.
	cmd := self("-a", c.URI(), "backup", "--filter", "touch "+begun+"; while kill -0 $PPID; do sleep 0.01; done 2>/dev/null", file)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	until(c, "the backup has begun", func() (bool, string) { _, err := os.Stat(begun); return err == nil, "" })
	cmd.Process.Kill()
	cmd.Wait()
	gone("a kill")
	step{line: "backup --filter false " + file + "2", status: 2, stderr: `doozer: backup: --filter "false": exit status 1\n`}.check(t, c.URI())
	full := exec.Command("sh", "-c", `exec "$0" "$@" >/dev/full`, os.Args[0], "-a", c.URI(), "backup", "-")
	full.Env = self().Env
	if out, err := full.CombinedOutput(); err == nil || !strings.Contains(string(out), "no space left on device") {
		t.Errorf("full disk: %v, %s", err, out)
	}
	step{line: "backup " + filepath.Join(dir, "none", "b"), status: 2}.check(t, c.URI())
	until(c, "the next backup is made", func() (bool, string) { // waits until the filter of the killed backup has exited
		inv := doozerAt(c.URI(), "", "backup", file)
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
	c, admin := startKeyed(t, 3)
	file, restored := filepath.Join(dir, "b"), filepath.Join(dir, "restored")
	step{line: "set /a x", stdout: `\d+\n`}.check(t, admin)
	some := filepath.Join(dir, "some.key")
	step{line: "access add some --read /a --out " + some, stdout: `\d+\n`}.check(t, admin)
	step{line: "backup " + file, status: 2, stderr: `.*denied: some may not read all of it.*`}.check(t, some)
	step{line: "backup " + file, stdout: `.*\n`}.check(t, admin)
	killAll(c)
	doozerd(t, 0, "restore", "--from", file, "--data-dir", restored, "--name", "a")
	if out := doozerd(t, 2, "--data-dir", restored, "--listen", c.Node("a").Addr(), "--web", "false"); !strings.Contains(out, "start it with --node FILE") {
		t.Errorf("without the key: %s", out)
	}
	startOn(t, c.Node("a"), restored)
	until(c, "the restored node answers", func() (bool, string) {
		inv := doozerAt(some, "", "get", "/a", "--timeout", (2 * time.Second).String())
		return inv.Stdout.String() == "x", inv.Stderr.String()
	})
}
