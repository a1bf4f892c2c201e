package services

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/store"
)

var program = clitest.Of(Register, access.Register, files.Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// TestRealOnce kills the process that runs a command once per hour. Another process
// runs the command, after the first command has stopped.
func TestRealOnce(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	start := func() *clitest.Holder { return clitest.StartHolder(t, c.URI(), file, "", "once", "--every", "1h", "x") }
	first := start()
	clitest.AwaitLog(t, file, "begin", 1, first)
	second := start()
	first.Signal(syscall.SIGKILL)
	clitest.AwaitLog(t, file, "begin", 2, second)
	second.Signal(syscall.SIGTERM)
	if status := second.Status(t); status != 0 {
		t.Error("status", status)
	}
	clitest.AwaitLog(t, file, "term", 2)
}

// TestRealOnceMetrics checks that each job has its samples, and that unknown times
// have none.
func TestRealOnceMetrics(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	for path, value := range map[string]string{
		`/once/a"b`: `{"v":1,"due":"2026-01-02T02:30:00Z","took_ms":4100,"error":"x","began":"2026-01-02T02:30:01Z","next":"2026-01-03T02:30:00Z"}`,
		"/once/old": `{"v":1,"due":"2026-01-02T02:30:00Z","took_ms":0}`,
	} {
		if inv := program.Do(c.URI(), value, "set", path); inv.Status != 0 {
			t.Fatal(inv.Stderr.String())
		}
	}
	var samples []string
	for line := range strings.Lines(program.Do(c.URI(), "", "once", "--metrics").Stdout.String()) {
		if sample, ok := strings.CutPrefix(line, "doozer_once_"); ok {
			samples = append(samples, sample)
		}
	}
	want := `last_run_timestamp_seconds{job_name="a\"b"} 1767321001
last_run_timestamp_seconds{job_name="old"} 1767321000
next_run_timestamp_seconds{job_name="a\"b"} 1767407400
last_duration_seconds{job_name="a\"b"} 4.1
last_duration_seconds{job_name="old"} 0
last_run_failed{job_name="a\"b"} 1
last_run_failed{job_name="old"} 0
running{job_name="a\"b"} 0
running{job_name="old"} 0
`
	if got := strings.Join(samples, ""); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// TestRealQueueWork stops a worker during a job, which the command still finishes.
// Then it runs jobs that hang, fail and kill their parent process, beside a worker
// that survives. All of them are buried with the reason.
func TestRealQueueWork(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	dir := t.TempDir()
	work := func() (cmd *exec.Cmd) {
		cmd = clitest.Command(t, "-a", c.URI(), "queue", "work", "q", "--tries", "2", "--retry", "10ms", "--grace", "10m", "--", "sh", "-c", `eval "$(cat)"`)
		cmd.Dir = dir
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	stop := func(cmd *exec.Cmd) {
		cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	}
	put := func(body string, args ...string) {
		clitest.Step{Line: "queue put q " + strings.Join(args, " "), Stdin: body, Stdout: `.*\n`}.Check(t, program, c.URI())
	}
	put("echo >began; while ! [ -e go ]; do sleep 0.01; done; echo >done")
	worker := work()
	exists := func(name string) bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }
	clitest.Until(c, "the job has begun", func() (bool, string) { return exists("began"), "" })
	worker.Process.Signal(syscall.SIGTERM)
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o666); err != nil {
		t.Fatal(err)
	}
	if err := worker.Wait(); err != nil || !exists("done") {
		t.Error("the job was not finished:", err)
	}
	put("sleep 1000", "--ttr", "1s")
	put("exit 3")
	put("kill -9 $PPID; sleep 1000")
	worker = work()
	var list string
	awaitBuried := func(jobs int) {
		clitest.Until(c, "all jobs are buried", func() (bool, string) {
			list = program.Do(c.URI(), "", "queue", "ls", "q", "--state", "buried").Stdout.String()
			return strings.Count(list, "\n") == 1+jobs, list
		})
	}
	awaitBuried(3)
	// The worker has a third of the time to run to extend its reservation. If the
	// machine is too slow for that, the worker loses the job and records no reason.
	for jobs, ttr := 4, 3*time.Second; !strings.Contains(list, "time to run was over") && ttr < clitest.TimeoutSlack; jobs, ttr = jobs+1, 3*ttr {
		put("sleep 1000", "--ttr", ttr.String())
		awaitBuried(jobs)
	}
	stop(worker)
	for _, reason := range []string{"time to run was over", "sh: exit status 3", "guard process was killed"} {
		if !strings.Contains(list, reason) {
			t.Errorf("no job has the reason %q:\n%s", reason, list)
		}
	}
}

// TestRealJoin checks that an instance is removed immediately when its doozer is
// killed, and that its command exits. On SIGTERM, the instance is removed before
// the command exits.
func TestRealJoin(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	w := program.Start(t, c.URI(), clitest.Words(t, "registry ls --watch web")...)
	w.Expect(t, "\n")
	for i, s := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		h := clitest.StartHolder(t, c.URI(), file, "", "registry", "join", "web", "h:80")
		clitest.AwaitLog(t, file, "begin", i+1, h)
		w.Expect(t, "h:80\n")
		h.Signal(s)
		w.Expect(t, "\n")
		clitest.AwaitLog(t, file, "term", i+1)
		if status := h.Status(t); s == syscall.SIGTERM && status != 7 {
			t.Error("want the status of the command, got:", status)
		}
	}
	w.End(t)
}

// TestRealFlag checks that set --wait returns when the program uses the new value,
// and that the error names a program that doesn't.
func TestRealFlag(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	db, err := client.Open(t.Context(), c.URI())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	f, err := flags.Open(t.Context(), db, "web", flags.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	on := f.Bool("on", false)
	clitest.Until(c, "the flag is used", func() (bool, string) {
		used, err := flags.Used(t.Context(), db, "web", "on")
		return used, fmt.Sprint(err)
	})
	clitest.Step{Line: "flag set on yes --wait web", Stdout: `\d+\n`}.Check(t, program, c.URI())
	on.Do(t.Context(), func(_ context.Context, value bool) error {
		if !value {
			t.Error("the program does not use the new value")
		}
		awaitFlagTimeout(t, c)
		return nil
	})
	clitest.Step{Line: "flag rm on --wait web", Stdout: `\d+\n`}.Check(t, program, c.URI())
	clitest.Step{Line: "flag set on maybe --wait web", Status: 2, Stderr: `.*value refused by .*: "maybe" is neither on nor off\n`}.Check(t, program, c.URI())
	clitest.Step{Line: "flag ls", Stdout: `NAME .*\non +maybe .*`, Stderr: `.*programs reject the value of on: .*neither on nor off\n`}.Check(t, program, c.URI())
	clitest.Step{Line: "flag ls -o json", Stdout: `\{"name":"on",.*"value":"maybe","refusal":".*\}\n`, Stderr: ".*"}.Check(t, program, c.URI())
}

// awaitFlagTimeout changes the flag "on" while a program keeps using its earlier value.
// The timeout also limits the requests before the wait, so it grows until it expires
// during the wait.
func awaitFlagTimeout(t *testing.T, c *testbed.Cluster) {
	t.Helper()
	for timeout := 200 * time.Millisecond; ; timeout *= 2 {
		inv := program.Do(c.URI(), "", "flag", "set", "on", "no", "--wait", "web", "--timeout", timeout.String())
		want := regexp.MustCompile(`(?m)^doozer: set on: the flag was changed at rev \d+, but after ` + timeout.String() + ` .*pid \d+\n\z`)
		if inv.Status != cli.StatusError || inv.Stdout.Len() > 0 || timeout > clitest.TimeoutSlack {
			t.Fatalf("--timeout %v: status %d, stdout %q, stderr %q, want %s", timeout, inv.Status, &inv.Stdout, &inv.Stderr, want)
		}
		if want.MatchString(inv.Stderr.String()) {
			return
		}
	}
}

// TestRealExpiredKey checks that join reports why it has lost its registration, and
// continues when the key file is renewed. Once reports the loss of its session too.
func TestRealExpiredKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, admin := clitest.StartKeyed(t, 1)
	key := filepath.Join(dir, "job.key")
	rev := func(line, stdin string) {
		clitest.Step{Line: line, Stdin: stdin, Stdout: `\d+\n`}.Check(t, program, admin)
	}
	rev("access add job --lock ** --read /** --write /service/web/* --write /once/** --out "+key, "")
	start := func(line string) *output.Buffer {
		cmd := clitest.Command(t, append([]string{"-a", key}, strings.Fields(line)...)...)
		stderr := new(output.Buffer)
		cmd.Stderr = stderr
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			cmd.Process.Signal(syscall.SIGTERM)
			cmd.Wait()
		})
		return stderr
	}
	says := func(stderr *output.Buffer, pattern string) {
		t.Helper()
		clitest.Until(c, pattern, func() (bool, string) {
			return regexp.MustCompile(pattern).MatchString(stderr.String()), stderr.String()
		})
	}
	lists := func(line, want string) {
		t.Helper()
		clitest.Until(c, line, func() (bool, string) {
			text := program.Do(admin, "", strings.Fields(line)...).Stdout.String()
			return strings.Contains(text, want), text
		})
	}
	join := start("registry join web h:80 --ttl 3s -- sleep 600")
	lists("registry ls web", "h:80")

	rule := program.Do(admin, "", "get", "/ctl/access/job").Stdout.String()
	rev("set /ctl/access/job", regexp.MustCompile(`(?m)^key +\S+`).ReplaceAllString(rule, "$0 until 2020-01-01T00:00:00Z"))
	says(join, "join web: lost the registration: .*the key of job expired")

	rev("access add job --new-key --out "+key+".new", "")
	if err := os.Rename(key+".new", key); err != nil {
		t.Fatal(err)
	}
	says(join, "join web: registered again\n$")
	lists("registry ls web", "h:80")

	once := start("once job --every 24h --ttl 3s -- true")
	lists("log /once/**", "/once/job")
	for path := range strings.FieldsSeq(program.Do(admin, "", "find", "/session/*").Stdout.String()) {
		program.Do(admin, "", "del", path)
	}
	says(once, "once job: waiting for the store: session lost.*\n(.*\n)*.*the session is back\n")
}

// TestRealFullStore runs commands in a full store: a worker that starts there, and a
// periodic job that was running before.
func TestRealFullStore(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	dir := t.TempDir()
	large := strings.Repeat("x", 2000)
	start := func(args ...string) {
		cmd := clitest.Command(t, append([]string{"-a", c.URI()}, args...)...)
		cmd.Dir = dir
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	}
	lines := func(file string, n int) (list []string) {
		poll.Until(t, file+" is written", func() bool {
			text, _ := os.ReadFile(filepath.Join(dir, file))
			list = strings.Fields(string(text))
			return len(list) >= n
		})
		return list
	}
	start("once", "--every", "24h", "x", "--", "sh", "-c", "echo $DOOZER_LOCK_TOKEN >>tokens")
	lines("tokens", 1)
	for _, line := range []string{
		"queue put mail " + large, "queue put mail " + large, "set " + store.LimitsFile + " '/ 1KiB'", "once --now x", "once --now x",
	} {
		clitest.Step{Line: line}.Check(t, program, c.URI())
	}
	last := int64(0)
	for _, text := range lines("tokens", 3) {
		token, _ := strconv.ParseInt(text, 10, 64)
		if token <= last {
			t.Errorf("token %s follows %d", text, last)
		}
		last = token
	}
	start("queue", "work", "mail", "--", "sh", "-c", "echo $DOOZER_JOB_ID >>jobs")
	lines("jobs", 2)
}
