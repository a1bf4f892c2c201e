package environ

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// startChecked starts an instance whose check shows V. It fails with the value "sick", and with V if
// the file sick-V exists.
func (f *fleet) startChecked() *clitest.BackgroundRun {
	return f.start("--check", `echo "is $V"; echo "is $V" >&2; [ "$V" != sick ] && [ ! -e '`+f.dir+`'/"sick-$V" ]`)
}

// statusOf waits until an instance has ended by itself.
func (f *fleet) statusOf(r *clitest.BackgroundRun) int {
	f.Helper()
	select {
	case status := <-r.Status:
		return status
	case <-time.After(clitest.Patience):
		f.Fatalf("exec goes on after the starts %s", f.log())
		return 0
	}
}

// advice runs the command with a verb that the output of rollout suggests.
func (f *fleet) advice(verb string) {
	f.Helper()
	text := f.rollout()
	found := regexp.MustCompile(`run: doozer .* (` + verb + ` .*)`).FindStringSubmatch(text)
	if found == nil {
		f.Fatalf("no advice has %s: %s", verb, text)
	}
	if inv := program.Do(f.cluster.KeyFile(), "", clitest.Words(f.T, found[1])...); inv.Status != 0 {
		f.Fatalf("%s: %s", found[1], &inv.Stderr)
	}
}

func TestFailedCheckStopsAtOneInstance(t *testing.T) {
	f := newFleet(t, allRights)
	a, b := f.startChecked(), f.startChecked()
	f.settle(2)
	f.set("/env/V", "sick")
	clitest.Step{
		Line: "rollout /env --wait 10m", Status: cli.StatusCondition, Stdout: `LOCK .* failed\n.*`,
		Stderr: `.*: sh has failed after changes of V \(--check after 2.0s: exit status 1\)\n.* undo \d+\n.* touch '/env/V'\n`,
	}.Check(t, program, f.cluster.KeyFile())
	f.until("[1 1 sick 1]", f.log)

	published := f.rollout() + a.Stderr.String() + b.Stderr.String()
	for _, glob := range []string{"/session/**", "/lock/**"} {
		for file, err := range f.db.Walk(t.Context(), glob) {
			f.must(err)
			published += string(file.Value)
		}
	}
	if regexp.MustCompile(`\bsick\b`).MatchString(published) {
		t.Errorf("the value is shown: %s", published)
	}

	f.advice("touch")
	f.until("[1 1 sick 1 sick 1]", f.log)
	f.until("[failed waiting]", f.states)
	f.advice("undo") // of both writes
	f.settle(2)
	f.ends("[1 1 sick 1 sick 1]")
}

// While a database is down, the check fails with any variables.
func TestCheckFailsWithBoth(t *testing.T) {
	f := newFleet(t, allRights)
	f.startChecked()
	f.startChecked()
	f.settle(2)
	f.touch("sick-1")
	f.touch("sick-2")
	f.set("/env/V", "2")
	f.until("the check fails with its previous variables too", f.rollout)
	f.must(os.Remove(f.path("sick-2")))
	f.must(os.Remove(f.path("sick-1")))
	f.settle(2)
	f.ends("[1 1 2 1 2 2]")
}

func TestUnhealthyStartIsLeftRunning(t *testing.T) {
	f := newFleet(t, allRights)
	f.touch("sick-1")
	f.start("--check", "[ ! -e "+f.path("sick-1")+" ]", "--cache", f.path("cache"))
	f.until("sh runs, but is not healthy", f.rollout)
	if f.hasCache() == "true" {
		t.Error("the cache has variables that were not proved")
	}
	f.must(os.Remove(f.path("sick-1")))
	f.settle(1)
	f.ends("[1]")
	f.until("true", f.hasCache)
}

// An instance that starts during a stopped change goes back without a cache, also if no other runs.
func TestStartGoesBack(t *testing.T) {
	for _, value := range []string{"bad", "sick"} {
		t.Run(value, func(t *testing.T) {
			f := newFleet(t, allRights)
			try := " " + strings.Replace(value, "bad", "!bad", 1) + " 1"
			first := f.startChecked()
			f.settle(1)
			f.set("/env/V", value)
			f.until("stopped here", f.locks)
			f.until("[1"+try+"]", f.log)
			second := f.startChecked()
			f.until("[1"+try+try+"]", f.log)
			f.until("[failed failed]", f.states)
			f.stop(second)
			f.stop(first)

			f.startChecked()
			f.until("[failed]", f.states)
			f.advice("undo")
			f.settle(1)
			f.ends("[1" + try + try + try + "]")
		})
	}
}

// If the check fails until all instances have a change, a restart delivers it.
func TestRestartDeliversRemedy(t *testing.T) {
	f := newFleet(t, allRights)
	r := f.startChecked()
	f.settle(1)
	f.touch("sick-1")
	f.touch("sick-2")
	f.set("/env/V", "2")
	f.until("the check fails with its previous variables too", f.locks)
	f.stop(r)
	f.startChecked()
	f.until("sh runs, but is not healthy", f.rollout)
	f.must(os.Remove(f.path("sick-2")))
	f.settle(1)
	f.ends("[1 2 1 2 1 2]")
}

// Settings that have changed while no instance ran are no stopped change. Neither is a job's failure.
func TestStartDoesNotGoBack(t *testing.T) {
	f := newFleet(t, allRights)
	r := f.start()
	f.settle(1)
	f.stop(r)
	f.set("/env/V", "bad")
	if status := f.statusOf(f.start()); status != 3 {
		t.Errorf("status %d", status)
	}
	f.set("/env/V", "1")
	f.start()
	f.settle(1)
	f.set("/env/V", "bad")
	f.until("[1 !bad 1 !bad 1]", f.log)
	if status := f.statusOf(f.start("--once")); status != 3 || f.log() != "[1 !bad 1 !bad 1 !bad]" {
		t.Errorf("with --once: status %d after the starts %s", status, f.log())
	}
}

// A host that joins during a stopped change has its overrides, although they are newer than the proof.
func TestStartKeepsNewOverrides(t *testing.T) {
	f := newFleet(t, allRights+" --read '/host/*'")
	f.start()
	f.settle(1)
	f.set("/env/V", "bad")
	f.until("[1 !bad 1]", f.log)
	f.until("stopped here", f.locks)
	f.set("/host/H", "h2")
	program.Start(t, f.key, "exec", "/env", "/host", "--lock", "exec.env", "--", "sh", "-c", `echo "$H" >>"$0/log"; `+server, f.dir)
	f.until("[1 !bad 1 h2 !bad h2 1]", f.log)
}

// Instances whose whole rule is missing for a moment must not conclude that they lack the lock.
func TestShortDenialKeepsTurns(t *testing.T) {
	f := newFleet(t, allRights)
	holder := program.Start(t, f.cluster.KeyFile(), "lock", "exec.env", "--grace", "1s", "--", "sleep", "1000")
	f.until("[1]", f.queue)
	r := f.start()
	f.until("[1]", f.log)
	f.set("/env/V", "2")
	f.until("[waiting]", f.states)
	f.until("[2]", f.queue)
	rule, err := f.db.Get(t.Context(), "/ctl/access/app")
	f.must(err)
	f.del(rule.Path)
	f.until("; sh keeps its variables", r.Stderr.String)
	f.until("[1]", f.queue)
	f.set(rule.Path, string(rule.Value))
	f.until("[2]", f.queue)
	if f.log() != "[1]" || strings.Contains(r.Stderr.String(), "lacks") {
		t.Errorf("the starts are %s, after %q", f.log(), r.Stderr)
	}
	f.stop(holder)
	f.ends("[1 2]")
}

// The change of a variable that an instance may not read doesn't hold up the wait.
func TestExceptedVariable(t *testing.T) {
	f := newFleet(t, allRights+" --except /env/SECRET")
	f.start()
	f.settle(1)
	f.set("/env/SECRET", "1")
	clitest.Step{Line: "rollout /env --wait 2m", Stdout: `LOCK .* current\n`, Stderr: `.*`}.Check(t, program, f.cluster.KeyFile())
	f.ends("[1]")

	// Its own number of files would equal the reader's after a deletion, and so conceal that.
	for file, err := range f.db.Walk(t.Context(), "/session/*") {
		f.must(err)
		if text := string(file.Value); strings.Contains(text, `"files":`) && !strings.Contains(text, `"files":-1`) {
			t.Errorf("the report is %s", text)
		}
	}
}

// A change is not blamed where the previous variables fail too. Neither is its undo.
func TestNoUndoOfInnocentChange(t *testing.T) {
	f := newFleet(t, allRights)
	f.startChecked()
	f.settle(1)
	f.touch("sick-1")
	f.touch("sick-2")
	for _, step := range [][2]string{{"2", "the check fails with its previous variables too"}, {"1", "sh runs, but is not healthy"}} {
		f.set("/env/V", step[0])
		clitest.Step{
			Line: "rollout /env --wait 10m", Status: cli.StatusCondition, Stdout: `LOCK .* failed\n`, Stderr: `[^\n]*` + step[1] + `[^\n]*\n`,
		}.Check(t, program, f.cluster.KeyFile())
	}
}

// A job that succeeds only with the previous variables has failed, whether it settles or not. A server
// that has become current since keeps its own status.
func TestJobThatGoesBackFails(t *testing.T) {
	f := newFleet(t, allRights)
	f.start()
	f.settle(1)
	f.set("/env/V", "bad")
	f.until("stopped here", f.locks)
	clitest.Step{
		Line: `exec /env -- sh -c 'echo $V; [ $V != bad ] || exit 7'`, Status: 7, Stdout: "bad\n1\n", Stderr: ".*previous variables.*",
	}.Check(t, program, f.key)

	start := func(name string) *clitest.BackgroundRun {
		const long = `[ $V != bad ] || exit 7; until [ -e "$0" ]; do sleep 0.05; done`
		return program.Start(t, f.key, "exec", "/env", "--settle", "2s", "--", "sh", "-c", long, f.path(name))
	}
	job, server := start("job"), start("server")
	f.until("[failed failed failed]", f.states)
	f.touch("job")
	if status := f.statusOf(job); status != 7 {
		t.Errorf("the long job has the status %d", status)
	}
	f.advice("undo")
	f.settle(2)
	f.touch("server")
	if status := f.statusOf(server); status != 0 {
		t.Errorf("the server has the status %d", status)
	}
}
