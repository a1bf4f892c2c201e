package main

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// The rights that the manual names to see a kind of problem, and to take its steps.
const (
	rolloutRights = "--write '/app/**' --read '/session/*'"
	redisRights   = "--write '/redis/cache/**' --read '/session/**'"
	jobRights     = "--write /once/report --read '/once/*' --read '/lock/once/**' --read '/session/*'"
	runRights     = "--lock web --read '/lock/**' --read '/session/*'"
	queueRights   = "--write '/queue/mail/**'"
	flagRights    = "--write /flag/workers --read '/flag/*' --read '/flag-seen/**' --read '/session/*'"
	ringRights    = "--write /ring/cache --read '/ring/**'"
)

// incident is a failure that needs a person.
type incident struct {
	name, rights string
	isQuick      bool // it is in the first tier
	// cause returns when the failure should be reported.
	cause func(f *fleet)
	// report matches the beginning of what problems prints.
	report string
	// fix follows the advice, apart from the printed step. It may be nil.
	fix func(f *fleet)
	// then is a command that shows the result of the step.
	then clitest.Step
}

var incidents = []incident{
	{
		name: "a change of CI stops", rights: rolloutRights, isQuick: true, cause: (*fleet).stopChange,
		report: `rollout: A change of /app/env has stopped.*undo \d+ --only '/app/\*\*'\n`,
		then:   clitest.Step{Line: "get /app/schema", Stdout: "1"},
	},
	{
		name: "the agent of a Redis master dies", rights: redisRights,
		cause:  func(f *fleet) { f.redisAgent().kill(); time.Sleep(20 * time.Second) },
		report: `redis: The Redis group cache has lost the agent.*retired for good, [^:]*delete /redis/cache\.\n`,
		fix:    func(f *fleet) { f.redisAgent() },
	},
	{
		name: "a Redis group stays paused", rights: redisRights,
		cause:  func(f *fleet) { f.redisAgent(); f.do("redis pause --group cache") },
		report: `redis: The Redis group cache needs attention.*redis resume`,
	},
	{
		name: "the old master doesn't follow after a Redis switch", rights: redisRights,
		cause:  func(f *fleet) { f.redisSwitch(); time.Sleep(10 * time.Second) },
		report: `redis: The Redis group cache needs attention.*b: its link to the master is not up`, fix: (*fleet).redisReplicaIsUp,
	},
	{
		name: "a Redis group stays paused after a switch", rights: redisRights,
		cause:  func(f *fleet) { f.redisSwitch(); f.do("redis pause --group cache") },
		report: `redis: The Redis group cache needs attention.*redis resume`, fix: (*fleet).redisReplicaIsUp,
	},
	{
		name: "a frequent job always fails", rights: jobRights, isQuick: true,
		cause: func(f *fleet) {
			f.cron(25*time.Second, 1, f.failsAfter(18*time.Second, lasts(0)))
			time.Sleep(20 * time.Second)
		},
		report: `job: The cron job report failed.*once --now report\n`, fix: (*fleet).fix,
	},
	{
		name: "all tries of a job fail", rights: jobRights,
		cause: func(f *fleet) {
			f.cron(3*time.Minute, 2, f.failsAfter(20*time.Second, lasts(0)))
			time.Sleep(2 * time.Minute)
		},
		report: `job: The cron job report failed.*once --now report\n`, fix: (*fleet).fix,
	},
	{
		name: "the tries of a job never end", rights: jobRights,
		cause:  func(f *fleet) { f.cron(time.Minute, 1000, f.failsAfter(0, lasts(0))); time.Sleep(2 * time.Minute) },
		report: `job: The cron job report failed.*once --now report\n`, fix: (*fleet).fix,
	},
	{
		name: "a failed job has no machine", rights: jobRights,
		cause:  func(f *fleet) { f.cron(24*time.Hour, 1, fails).stop() },
		report: `job: The cron job report failed\n[^$]*No machine runs it[^$]*$`,
		fix:    func(f *fleet) { f.cron(24*time.Hour, 1, lasts(0)); f.do("once --now report") },
	},
	{
		name: "a job hangs", rights: jobRights,
		cause: func(f *fleet) {
			hangs := func(ctx context.Context) error {
				for !f.isFixed.Load() && sleep.For(ctx, time.Second) == nil {
				}
				return ctx.Err()
			}
			f.cron(10*time.Second, 1, inTurn(lasts(0), hangs))
			time.Sleep(80 * time.Second)
		},
		report: `job: The cron job report still runs on \S+, and blocks its next run`, fix: (*fleet).fix,
	},
	{
		name: "the machine of a job dies", rights: jobRights,
		cause:  func(f *fleet) { f.cron(10*time.Second, 1, lasts(0)).kill(); time.Sleep(70 * time.Second) },
		report: `job: The cron job report is overdue`, fix: func(f *fleet) { f.cron(10*time.Second, 1, lasts(0)) },
	},
	{
		name: "the command of a run always fails beside a standby", rights: runRights,
		cause: func(f *fleet) {
			f.run(1, 1, f.failsAfter(40*time.Second, lastsForever))
			f.run(1, 1, lastsForever)
			time.Sleep(40 * time.Second)
		},
		report: `run: The run web has 0 working commands instead of 1\n  slot 1 on h: the command has exited with status 1\n`,
		fix:    func(f *fleet) { f.fix(); time.Sleep(2 * time.Minute) },
	},
	{
		name: "a machine of a run dies", rights: runRights,
		cause: func(f *fleet) {
			f.run(1, 2, lastsForever)
			f.run(2, 2, lastsForever).kill()
			time.Sleep(15 * time.Second)
		},
		report: `run: The run web has 1 working command instead of 2\n  slot 2 has no machine; the last one was h\n`,
		fix:    func(f *fleet) { f.run(2, 2, lastsForever) },
	},
	{
		name: "all machines of a run die", rights: runRights,
		cause:  func(f *fleet) { f.run(1, 1, lastsForever).kill(); time.Sleep(15 * time.Second) },
		report: `run: The run web has 0 working commands instead of 1\n`, fix: func(f *fleet) { f.run(1, 1, lastsForever) },
	},
	{
		name: "a deploy leaves a slot empty", rights: runRights,
		cause:  func(f *fleet) { f.run(1, 2, lastsForever); f.run(2, 2, lastsForever).stop(); time.Sleep(time.Minute) },
		report: `run: The run web has 1 working command instead of 2\n`, fix: func(f *fleet) { f.run(2, 2, lastsForever) },
	},
	{
		name: "a run never gets enough machines", rights: runRights,
		cause:  func(f *fleet) { f.run(1, 2, lastsForever); time.Sleep(time.Minute) },
		report: `run: The run web has 1 working command instead of 2\n  slot 2 has no machine\n`, fix: func(f *fleet) { f.run(2, 2, lastsForever) },
	},
	{
		name: "a job is buried", rights: queueRights,
		cause:  func(f *fleet) { f.do("queue put mail letter"); f.worker(f.failsAfter(0, lasts(0))) },
		report: `queue: The queue mail has 1 buried job`, fix: (*fleet).fix,
	},
	{
		name: "a flag gets two invalid values", rights: flagRights,
		cause:  func(f *fleet) { f.setFlag("12"); f.useFlag(); f.setFlag("twelve", "12x") },
		report: `flag: Programs reject.*One that starts uses its default. Return to the last value that they accepted`,
		then:   clitest.Step{Line: "flag get workers", Stdout: "12\n"},
	},
	{
		name: "a flag has never had a valid value", rights: flagRights,
		cause:  func(f *fleet) { f.useFlag(); f.setFlag("twelve", "12x") },
		report: `flag: Programs reject`, then: clitest.Step{Line: "flag get workers", Status: cli.StatusNoFile},
	},
	{
		name: "a program starts with an invalid flag", rights: flagRights,
		cause:  func(f *fleet) { f.setFlag("12", "twelve"); f.useFlag() },
		report: `flag: Programs reject.*Take the change back`, then: clitest.Step{Line: "flag get workers", Stdout: "12\n"},
	},
	{
		name: "a program starts with the first value of a flag, which is invalid", rights: flagRights,
		cause:  func(f *fleet) { f.setFlag("twelve"); f.useFlag() },
		report: `flag: Programs reject.*Take the change back`, then: clitest.Step{Line: "flag get workers", Status: cli.StatusNoFile},
	},
	{
		name: "a program starts after a mistake in a flag was repeated", rights: flagRights,
		cause:  func(f *fleet) { f.setFlag("11", "twelve", "12", "twelve", "twelve"); f.useFlag() },
		report: `flag: Programs reject.*Take the change back`, then: clitest.Step{Line: "flag get workers", Stdout: "12\n"},
	},
	{
		name: "a ring is broken twice", rights: ringRights,
		cause:  func(f *fleet) { f.do("ring cache new", "set /ring/cache x", "set /ring/cache y") },
		report: `ring: The ring cache is broken.*revert /ring/cache`,
	},
	{
		name: "a program waits for a kept lock", rights: "--admin",
		cause:  func(f *fleet) { f.must(f.lock("deploy", "mutex").s.Keep(f.Context())); f.lock("deploy", "mutex") },
		report: `lock: The lock deploy blocks 1 program`,
	},
}

func (f *fleet) fix() { f.isFixed.Store(true) }

// do runs commands with the administrator's key, and lets the programs react to each.
func (f *fleet) do(lines ...string) {
	f.Helper()
	for _, line := range lines {
		stderrOf(f.T, f.node, line)
		time.Sleep(time.Second)
	}
}

func (f *fleet) setFlag(values ...string) {
	for _, value := range values {
		f.do("flag set workers " + value)
	}
}

// stopChange lets CI make a change of two directories, at which an instance fails.
func (f *fleet) stopChange() {
	f.do("set /app/env/DB_HOST db1", "set /app/schema 1", "access add ci --out ci.key "+rolloutRights)
	f.exec()
	saveAs(f.T, "app/env/DB_HOST", "typo")
	saveAs(f.T, "app/schema", "2")
	f.do("-a ci.key apply app /app --yes")
}

func withFleet(t *testing.T, rights string, test func(f *fleet)) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		f := &fleet{T: t, node: n, retry: time.Minute}
		defer f.stopAll()
		f.do("access add ann --out ann.key " + rights)
		test(f)
	})
}

// problems returns the output for Ann, or "" if it has no problem.
func (f *fleet) problems() string {
	f.Helper()
	inv := f.node.Do("", "-a", "ann.key", "problems")
	if inv.Status == cli.StatusCondition {
		return inv.Stdout.String()
	}
	if text := inv.Stdout.String() + inv.Stderr.String(); !strings.Contains(text, "no problem") {
		f.Fatalf("status %d: %s", inv.Status, text)
	}
	return ""
}

// sample calls check during the five minutes that the alert waits. The interval is no divisor of the programs' periods.
func (f *fleet) sample(check func(report string)) {
	for began := time.Now(); time.Since(began) <= 5*time.Minute; time.Sleep(need.Size(43*time.Second, 13*time.Second)) {
		check(f.problems())
	}
}

func (f *fleet) expectNoProblem() {
	f.Helper()
	if report := f.problems(); report != "" {
		f.Fatalf("a problem:\n%s", report)
	}
}

// paste runs the command that the first group of pattern finds in a report, if there is one.
func (f *fleet) paste(report, pattern string) {
	f.Helper()
	if m := regexp.MustCompile(pattern).FindStringSubmatch(report); m != nil {
		f.do(m[1])
	}
}

// Each failure is reported in every sample, until its printed step ends it.
func TestProblemsOfAllKinds(t *testing.T) {
	for _, in := range incidents {
		t.Run(in.name, func(t *testing.T) {
			if !in.isQuick {
				need.Tier(t, need.All)
			}
			withFleet(t, in.rights, func(f *fleet) {
				in.cause(f)
				want := regexp.MustCompile(`^(?s:` + in.report + `)`)
				f.sample(func(report string) {
					if !want.MatchString(report) || strings.Count(report, "  $ ") > 1 || strings.Contains(report, "\n\n") {
						f.Fatalf("got %q, want one problem with at most one step: %s", report, in.report)
					}
				})
				report := f.problems()
				if in.fix != nil {
					in.fix(f)
				}
				f.paste(report, `\$ doozer (.*)`)
				time.Sleep(5 * time.Second)
				f.expectNoProblem()
				if in.then.Line != "" {
					in.then.On(f.T, f.node)
				}
			})
		})
	}
}

// Each problem names a way to retire its subject, and that ends it.
func TestRetiringEndsProblems(t *testing.T) {
	need.Tier(t, need.All)
	for _, in := range incidents {
		t.Run(in.name, func(t *testing.T) {
			withFleet(t, in.rights, func(f *fleet) {
				in.cause(f)
				report := f.problems()
				if !strings.Contains(report, " retired") {
					f.Fatalf("no way to retire it: %q", report)
				}
				f.stopAll()
				f.paste(report, `retired.*: doozer (.*)`)
				if strings.HasPrefix(report, "redis") { // it has no command to paste
					f.do("-a ann.key del -r /redis/cache")
				}
				f.expectNoProblem()
			})
		})
	}
}

// The other way to end a stopped change works too, and so does the undo of rollout for each key.
func TestRemediesOfAStoppedChange(t *testing.T) {
	need.Slow(t)
	for _, key := range []string{"ann.key", "ci.key"} {
		withFleet(t, rolloutRights, func(f *fleet) {
			f.stopChange()
			said := f.node.Do("", "-a", key, "rollout", "/app/env").Stderr.String()
			if strings.Contains(said, "--only") != (key == "ann.key") {
				f.Errorf("for %s: %s", key, said)
			}
			f.paste(said, `back, run: doozer (.*)`)
			clitest.Step{Line: "get /app/schema", Stdout: "1"}.On(f.T, f.node)
			f.expectNoProblem()
		})
	}
	withFleet(t, rolloutRights, func(f *fleet) {
		f.stopChange()
		f.fix()
		f.paste(f.problems(), `try it again: doozer (.*)`)
		f.expectNoProblem()
	})
}

// A key needs no more than the directory of a rollout to get its problem.
func TestProblemOfOneDirectory(t *testing.T) {
	for _, glob := range need.Size([]string{"/app/env/*"}, []string{"/app/env/*", "/*/env/*"}) {
		withFleet(t, "--read '/session/*' --read '"+glob+"'", func(f *fleet) {
			f.stopChange()
			if report := f.problems(); !strings.HasPrefix(report, "rollout: ") {
				f.Errorf("with %s: %q", glob, report)
			}
		})
	}
}

// If no program knows a valid value of a flag, the steps still lead to one, or to the default.
func TestStepsForAFlagEnd(t *testing.T) {
	need.Slow(t)
	for values, want := range map[string]string{"a b": "", "12 a b": "12\n", "12 a b c": "12\n", "12 a b c d e": ""} {
		withFleet(t, flagRights, func(f *fleet) {
			f.setFlag(strings.Fields(values)...)
			f.useFlag()
			for range 10 {
				f.paste(f.problems(), `\$ doozer (.*)`)
			}
			f.expectNoProblem()
			if got := f.node.Do("", "flag", "get", "workers").Stdout.String(); got != want {
				f.Errorf("after %s, the steps lead to %q, want %q", values, got, want)
			}
		})
	}
}

// harmlessEvents need no person. Each calls expectNoProblem at its delicate moments.
var harmlessEvents = map[string]func(f *fleet){
	"a deploy of all programs, and a good change": func(f *fleet) {
		f.do("set /app/env/DB_HOST db1")
		for _, start := range []func() *machine{
			func() *machine { return f.run(1, 2, lastsForever) },
			func() *machine { return f.run(2, 2, lastsForever) },
			func() *machine { return f.lock("scheduler", lockqueue.ElectionMode) },
			func() *machine { return f.worker(lasts(0)) },
			f.exec,
		} {
			old := start()
			f.expectNoProblem()
			old.stop()
			time.Sleep(20 * time.Second)
			f.expectNoProblem()
			start()
		}
		f.do("set /app/env/DB_HOST db2")
	},
	"the node is down for a minute": func(f *fleet) {
		f.run(1, 1, lastsForever)
		f.cron(time.Hour, 1, lastsForever)
		f.redisAgent()
		node := f.node.Cluster.Nodes()[0]
		node.Stop()
		time.Sleep(time.Minute)
		node.Restart()
		node.WaitReady()
		for range 20 {
			f.expectNoProblem()
			time.Sleep(time.Second / 10)
		}
	},
	"a run is scaled to zero": func(f *fleet) {
		f.run(1, 2, lastsForever)
		f.run(2, 2, fails)
		f.stopAll()
	},
	"a run is stopped after one of its machines has died": func(f *fleet) {
		first := f.run(1, 2, lastsForever)
		f.run(2, 2, lastsForever).kill()
		first.stop()
		time.Sleep(15 * time.Second)
	},
	"a standby of a run is stopped while it claims the slot": func(f *fleet) {
		f.run(1, 1, lastsForever).stop()
		f.claimSlot().stop()
	},
	"a planned Redis switch": func(f *fleet) {
		f.redisSwitch()
		f.expectNoProblem()
		time.Sleep(time.Second)
		f.expectNoProblem()
		f.redisReplicaIsUp()
	},
	"a job is stopped, and repeated later": func(f *fleet) { f.repeatJobAfter((*machine).stop) },
	"a job is killed, and repeated later":  func(f *fleet) { f.repeatJobAfter((*machine).kill) },
	"a retry comes after the next run was due": func(f *fleet) {
		f.retry = 75 * time.Second
		f.cron(5*time.Second, 3, inTurn(fails, lasts(20*time.Second), lasts(0)))
	},
	"a stopped run starts again": func(f *fleet) {
		f.run(1, 2, lastsForever)
		f.run(2, 2, lastsForever)
		f.stopAll()
		time.Sleep(2 * time.Minute)
		f.run(1, 2, lastsForever)
		f.expectNoProblem()
		f.run(2, 2, lastsForever)
	},
	"a standby takes over a run": func(f *fleet) {
		first := f.run(1, 1, lastsForever)
		f.run(1, 1, lastsForever)
		first.kill()
		time.Sleep(12 * time.Second)
		for range 40 {
			f.expectNoProblem()
			time.Sleep(time.Second / 8)
		}
	},
	"a run exits with 0 after each batch": func(f *fleet) { f.run(1, 1, lasts(5*time.Second)) },
	"a run has crashed once":              func(f *fleet) { f.run(1, 1, inTurn(fails, lastsForever)); time.Sleep(70 * time.Second) },
	"an hourly job takes 100 s":           func(f *fleet) { f.cron(time.Hour, 1, lasts(100*time.Second)) },
	"a job always outlasts its period": func(f *fleet) {
		f.cron(10*time.Second, 1, lasts(100*time.Second))
		time.Sleep(100 * time.Second)
	},
	"a job starts late": func(f *fleet) {
		f.cron(5*time.Minute, 1, lasts(0)).stop()
		time.Sleep(10*time.Minute - 5*time.Second)
		f.cron(5*time.Minute, 1, inTurn(lasts(4*time.Minute), lasts(0)))
	},
	"the first of three tries fails": func(f *fleet) { f.cron(time.Hour, 3, inTurn(fails, lasts(3*time.Minute))) },
	"the holder of a lock dies":      func(f *fleet) { f.lock("db", "mutex").kill() },
	"the last worker dies in a job": func(f *fleet) {
		f.do("queue put mail a", "queue put mail b")
		f.worker(lastsForever).kill()
	},
}

// repeatJobAfter interrupts a frequent job, and starts another machine when many runs have been missed.
func (f *fleet) repeatJobAfter(interrupt func(*machine)) {
	interrupt(f.cron(5*time.Second, 1, lasts(4*time.Second)))
	time.Sleep(70 * time.Second)
	f.cron(5*time.Second, 1, lasts(4*time.Second))
}

// A key that may read only the records lists a job that has failed.
func TestFailedJobWithoutItsLock(t *testing.T) {
	withFleet(t, "--read '/once/*'", func(f *fleet) {
		f.cron(time.Hour, 1, fails)
		clitest.Step{Line: "-a ann.key once --list", Stdout: ".* failed .*"}.On(f.T, f.node)
		clitest.Step{Line: "-a ann.key once --metrics", Stdout: ".*report.*"}.On(f.T, f.node)
	})
}

func TestHarmlessEvents(t *testing.T) {
	need.Tier(t, need.All)
	for name, event := range harmlessEvents {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "--read '/**'", func(f *fleet) {
				event(f)
				f.sample(func(report string) {
					if report != "" {
						f.Fatalf("a false alarm:\n%s", report)
					}
				})
			})
		})
	}
}

// A list shows a dead program at once.
func TestListsWaitForNoHeartbeat(t *testing.T) {
	withFleet(t, "--read '/**'", func(f *fleet) {
		f.setFlag("twelve")
		for _, m := range []*machine{f.lock("db", "mutex"), f.cron(time.Hour, 1, lastsForever), f.useFlag()} {
			m.kill()
		}
		time.Sleep(15 * time.Second)
		began := time.Now()
		clitest.Step{Line: "locks db", Stdout: ".* dead .*"}.On(f.T, f.node)
		clitest.Step{Line: "once --list", Stdout: ".* interrupted .*"}.On(f.T, f.node)
		clitest.Step{Line: "flag ls", Stdout: ".*twelve.*"}.On(f.T, f.node)
		if took := time.Since(began); took > time.Second/2 {
			f.Errorf("the lists took %v", took)
		}
	})
}
