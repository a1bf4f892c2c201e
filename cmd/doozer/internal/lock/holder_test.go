package lock

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// holdingVerbs returns a command line for each verb that runs a command while it
// holds a lock, a leadership or a slot.
func holdingVerbs() map[string][]string {
	return map[string][]string{
		"lock":  {"lock", "--ttl", "10m", "a"},
		"elect": {"elect", "--ttl", "10m", "b"},
		"run":   {"run", "--ttl", "10m", "--count", "3", "c"},
	}
}

// TestRealCommandGets checks that a command under lock, elect and run gets exactly
// what it would get without them: every byte of its arguments and environment, and
// the files that the shell has opened for it.
func TestRealCommandGets(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	odd := "M\xfcller <&> \\x00 \u2028 \"'\n\xff\xc3"
	for verb, args := range holdingVerbs() {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			program := filepath.Join(dir, "caf\xe9")
			script := "#!/bin/sh\nprintf '%s|' \"$@\" \"$ODD\" >&3\ncat <&4 >&3\ncat <&9 >&3\nmv out done\n"
			if err := os.WriteFile(program, []byte(script), 0o777); err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"four", "nine"} {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o666); err != nil {
					t.Fatal(err)
				}
			}
			if verb == "run" { // a restart would write to the file again
				args = append(args, "--backoff", "1h", "--max-backoff", "1h")
			}
			// The shell passes the descriptors 3, 4 and 9 to the command.
			doozer := clitest.Command(t, append(append([]string{"-a", c.URI()}, args...), "--", "./caf\xe9", odd, "", odd)...)
			sh := doozer
			sh.Args = append([]string{"sh", "-c", `exec "$0" "$@" 3>out 4<four 9<nine`, doozer.Path}, doozer.Args[1:]...)
			sh.Path = "/bin/sh"
			sh.Dir = dir
			sh.Env = append(os.Environ(), "ODD="+odd)
			var stderr bytes.Buffer
			sh.Stderr = &stderr
			if err := sh.Start(); err != nil {
				t.Fatal(err)
			}
			var got []byte
			clitest.Until(c, "the command has run", func() (bool, string) {
				text, err := os.ReadFile(filepath.Join(dir, "done"))
				got = text
				return err == nil, fmt.Sprint(err)
			})
			sh.Process.Signal(syscall.SIGTERM)
			sh.Wait()
			if want := odd + "||" + odd + "|" + odd + "|fournine"; string(got) != want {
				t.Errorf("command got %q, want %q; stderr %q", got, want, &stderr)
			}
			if verb == "run" && !strings.Contains(stderr.String(), "has slot 1; 2 of 3 slots are free; ") {
				t.Errorf("one of three slots: stderr %q", &stderr)
			}
		})
	}
}

// TestRealHangup sends SIGHUP, as when a terminal is closed. Under nohup, the
// command and the lock survive. Without nohup, the command stops, and a waiting
// client leaves the queue.
func TestRealHangup(t *testing.T) {
	t.Parallel()
	need.Signals()
	c := clitest.StartReal(t, 1)
	for verb, args := range holdingVerbs() {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "file")
			script := `echo begin; trap 'echo term; exit 7' TERM; while sleep 0.01; do [ -e "$0.go" ] && { rm "$0.go"; echo on; }; done`
			doozer := clitest.Command(t, append(append([]string{"-a", c.URI()}, args...), "--", "sh", "-c", script, file)...)
			doozer.Args = append([]string{"nohup", doozer.Path}, doozer.Args[1:]...)
			doozer.Path = "/usr/bin/nohup"
			var out bytes.Buffer
			log, err := os.Create(file + ".log")
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			doozer.Stdout, doozer.Stderr = log, &out
			if err := doozer.Start(); err != nil {
				t.Fatal(err)
			}
			says := func(what string) {
				clitest.Until(c, "it says "+what, func() (bool, string) {
					text, _ := os.ReadFile(file + ".log")
					return strings.HasSuffix(string(text), what+"\n"), string(text)
				})
			}
			says("begin")
			doozer.Process.Signal(syscall.SIGHUP)
			guard := childOf(t, doozer.Process.Pid)
			syscall.Kill(guard, syscall.SIGHUP)
			syscall.Kill(childOf(t, guard), syscall.SIGHUP)
			if err := os.WriteFile(file+".go", nil, 0o666); err != nil {
				t.Fatal(err)
			}
			says("on")
			doozer.Process.Signal(syscall.SIGTERM)
			says("term")
			doozer.Wait()
		})
	}
	file := filepath.Join(t.TempDir(), "file")
	first := clitest.StartHolder(t, c.URI(), file, "", "lock", "--ttl", "10m", "x")
	clitest.AwaitLog(t, file, "begin", 1, first)
	second := clitest.StartHolder(t, c.URI(), file, "", "lock", "--ttl", "10m", "x")
	awaitWaiter(t, c.URI(), "x", file, second)
	second.Signal(syscall.SIGHUP)
	if status := second.Status(t); status != cli.StatusError || !strings.Contains(second.Stderr.String(), "interrupted") {
		t.Errorf("waiting client: status %d, stderr %q", status, &second.Stderr)
	}
	if left := program.Do(c.URI(), "", "locks", "x").Stdout.String(); strings.Contains(left, "waiting") {
		t.Errorf("remaining place: %s", left)
	}
	first.Signal(syscall.SIGHUP)
	if status := first.Status(t); status != 128+int(syscall.SIGHUP) {
		t.Errorf("holder: status %d, stderr %q", status, &first.Stderr)
	}
}

// TestRealOtherUser stops a script whose job doozer may not signal, as under sudo. Doozer
// names the job, and keeps the lock beyond the grace until the job has exited.
func TestRealOtherUser(t *testing.T) {
	t.Parallel()
	need.Linux(t, "capabilities")
	need.Program(t, "setpriv")
	if os.Getuid() != 0 {
		t.Skip("only root can start a process of another user")
	}
	c := clitest.StartReal(t, 1)
	script := `setpriv --reuid 65534 sh -c 'echo job $$; read line'; true`
	doozer := clitest.Command(t, "-a", c.URI(), "lock", "--ttl", "10m", "--grace", "10ms", "x", "--", "sh", "-c", script)
	cmd := exec.Command("setpriv", append([]string{"--bounding-set", "-kill", "--inh-caps", "-kill"}, doozer.Args...)...)
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	defer input.Close()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	says := func(what string) (text []byte) {
		clitest.Until(c, "it says "+what, func() (bool, string) {
			text, _ = os.ReadFile(log.Name())
			return strings.Contains(string(text), what), string(text)
		})
		return text
	}
	job := strings.Fields(string(says("job ")))[1]
	cmd.Process.Signal(syscall.SIGTERM)
	says("can't signal process " + job + " (sh), which runs as another user")
	says("waiting for process " + job)
	if inv := program.Do(c.URI(), "", "lock", "-w", "0", "x", "--", "true"); inv.Status != cli.StatusNotAcquired {
		t.Errorf("the next holder: status %d, stderr %q", inv.Status, &inv.Stderr)
	}
	input.Close()
	cmd.Wait()
	if status := cmd.ProcessState.ExitCode(); status != 128+int(syscall.SIGTERM) {
		t.Errorf("status %d", status)
	}
}

// TestRealEntryDeleted deletes the files of a lock by hand. The holder's command must stop.
func TestRealEntryDeleted(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	holders := make(map[string]*clitest.Holder)
	dir := t.TempDir()
	for verb, args := range holdingVerbs() {
		args[2] = "20s" // the TTL
		holders[verb] = clitest.StartHolder(t, c.URI(), filepath.Join(dir, verb), "", args...)
	}
	for verb, log := range map[string]string{"lock": "lock", "elect": "elect", "run": "run-1"} {
		clitest.AwaitLog(t, filepath.Join(dir, log), "begin", 1, holders[verb])
	}
	for entry := range strings.FieldsSeq(program.Do(c.URI(), "", "find", "/lock/**/e/*").Stdout.String()) {
		if inv := program.Do(c.URI(), "", "del", entry); inv.Status != 0 {
			t.Fatalf("del: status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	}
	for _, verb := range []string{"lock", "elect"} {
		h := holders[verb]
		if status := h.Status(t); status != cli.StatusLost || !strings.Contains(h.Stderr.String(), "its entry is gone") {
			t.Errorf("%s: status %d, stderr %q", verb, status, &h.Stderr)
		}
	}
	clitest.AwaitLog(t, filepath.Join(dir, "run-1"), "begin", 2, holders["run"])
}

// TestRealBoot starts verbs before the store, as at boot. lock -w and elect wait
// for the store as long as -w allows. Without -w, lock gives up after --timeout,
// and with -w 0 immediately.
func TestRealBoot(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	c.Node("a").Kill()
	early := map[string]*exec.Cmd{} // by the name of the file with its stderr
	for i, args := range [][]string{{"lock", "-w", "10m", "x"}, {"elect", "y"}, {"elect", "-w", "10m", "z"}} {
		errs, err := os.Create(filepath.Join(t.TempDir(), fmt.Sprint(i)))
		if err != nil {
			t.Fatal(err)
		}
		defer errs.Close()
		cmd := clitest.Command(t, append(append([]string{"-a", c.URI()}, args...), "--", "true")...)
		cmd.Stderr = errs
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		early[errs.Name()] = cmd
	}
	for _, args := range [][]string{
		{"lock", "x"},
		{"lock", "-w", "0", "x"},
		{"lock", "-w", "50ms", "x"},
		{"elect", "-w", "0", "y"},
		{"elect", "--timeout", "1s", "y"},
	} {
		inv := program.Do(c.URI(), "", append(args, "--", "true")...)
		if inv.Status != cli.StatusUnreachable || strings.Count(inv.Stderr.String(), "\n") != 1 {
			t.Errorf("%v without a store: status %d, stderr %q", args, inv.Status, &inv.Stderr)
		}
	}
	for errs, cmd := range early {
		clitest.Until(c, fmt.Sprint(cmd.Args, " says that it waits"), func() (bool, string) {
			text, _ := os.ReadFile(errs)
			return strings.HasSuffix(string(text), "; waiting for the store\n"), string(text)
		})
	}
	c.Node("a").Start()
	for errs, cmd := range early {
		if err := cmd.Wait(); err != nil {
			text, _ := os.ReadFile(errs)
			t.Errorf("%v: %v, stderr %q", cmd.Args, err, text)
		}
	}
}

// TestRealObserveHead checks that 'elect --observe' exits when the reader of its
// output exits, without waiting for another change, and that 'elect -w 0' does not
// wait until the leader resigns.
func TestRealObserveHead(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	file := filepath.Join(t.TempDir(), "file")
	leader := clitest.StartHolder(t, c.URI(), file, "", "elect", "--ttl", "10m", "--value", "here", "x")
	clitest.AwaitLog(t, file, "begin", 1, leader)
	observer := clitest.Command(t, "-a", c.URI(), "elect", "--observe", "x", "-o", "json")
	out, err := observer.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := observer.Start(); err != nil {
		t.Fatal(err)
	}
	var first leaderJSON
	if err := json.NewDecoder(out).Decode(&first); err != nil || first.Value != "here" {
		t.Errorf("%v: %+v", err, first)
	}
	out.Close()
	if err := observer.Wait(); err != nil {
		t.Error(err)
	}
	inv := program.Do(c.URI(), "", "elect", "-w", "0", "x", "--", "true")
	if inv.Status != cli.StatusNotAcquired || !strings.Contains(inv.Stderr.String(), "another client is the leader") {
		t.Errorf("elect -w 0: status %d, stderr %q", inv.Status, &inv.Stderr)
	}
}

// TestRealHolderWithBlockedLog checks that the command runs, and doozer exits with its status,
// although doozer can't write its events. The command gets the real stderr.
func TestRealHolderWithBlockedLog(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	stderr := output.Blocked(t)
	doozer := clitest.Command(t, "-a", c.URI(), "-o", "json", "lock", "a", "--", "sh", "-c", "[ /dev/fd/2 -ef /dev/fd/1 ] && exit 7")
	doozer.Stdout = stderr
	doozer.Stderr = stderr
	if err := doozer.Start(); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(clitest.Patience, func() { doozer.Process.Kill() }).Stop()
	if err := doozer.Wait(); doozer.ProcessState.ExitCode() != 7 {
		t.Errorf("doozer ended with %v, want status 7", err)
	}
}
