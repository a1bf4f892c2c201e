package lockcheck

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

const (
	fleetRounds = 200
	// fleetsAtOnce is the number of parallel rounds. More would keep two cores too busy.
	fleetsAtOnce = 6
	// fleetSettle must suffice for a server to start, and to fail. A machine that stalls for longer
	// fails the round.
	fleetSettle = 2 * time.Second
	// fleetLimit bounds every wait. Only a hang exceeds it.
	fleetLimit = 3 * time.Minute
	// fleetSecret is the value of a variable, and so must appear in no output.
	fleetSecret = "s3cr3t"
	firstValue  = "first"
	// restartOfAll is one of the faults.
	restartOfAll = "all restarted"
)

// fleetChanges are the stories of a round.
var fleetChanges = map[string]func(*fleet){
	"good": func(f *fleet) { f.changeWell() },
	"burst": func(f *fleet) {
		for i := range 3 + f.rand.IntN(8) {
			f.set(fmt.Sprint("passing", i))
			f.pauseUpTo(fleetSettle / 4)
		}
		f.changeWell()
	},
	"bad and undone":    func(f *fleet) { f.undo(f.changeBadly()) },
	"bad and corrected": func(f *fleet) { f.changeBadly(); f.set("good"); f.awaitSuccess(f.rollout()) },
	"bad and touched":   func(f *fleet) { f.changeBadly(); f.undo(f.touch()) },
}

// fleetFaults happen at a random time during a change. Those of nodes begin with "node".
var fleetFaults = map[string]func(*fleet){
	"none":           func(*fleet) {},
	"server killed":  func(f *fleet) { f.killServer(func(e fleetEvent) int { return e.Pid }) },
	"guard killed":   func(f *fleet) { f.killServer(func(e fleetEvent) int { return e.Parent }) },
	"exec killed":    func(f *fleet) { f.hit(f.anyInstance(), syscall.SIGKILL) },
	"holder killed":  func(f *fleet) { f.hit(f.lastStarted(), syscall.SIGKILL) },
	"holder stopped": func(f *fleet) { f.hit(f.lastStarted(), syscall.SIGTERM) },
	"new instance":   func(f *fleet) { f.add() },
	"exec frozen": func(f *fleet) {
		in := f.anyInstance()
		f.record(fleetEvent{Kind: lifeFreezes, Life: in.life})
		f.must(in.exec.Signal(syscall.SIGSTOP))
		f.pauseUpTo(15 * time.Second)
		f.must(in.exec.Signal(syscall.SIGCONT))
	},
	restartOfAll: func(f *fleet) {
		for _, in := range f.instances {
			f.hit(in, syscall.SIGTERM)
		}
	},
	"redeployed": func(f *fleet) {
		for _, in := range f.instances {
			life := in.life
			f.hit(in, syscall.SIGTERM)
			f.await("the next server runs", func() bool { return in.life != life && f.serves(in) != "" })
		}
	},
	"denied": func(f *fleet) {
		rule, err := f.cluster.Client().Get(f.t.Context(), "/ctl/access/app")
		f.must(err)
		f.doozer("access", "rm", "app")
		f.pauseUpTo(15 * time.Second)
		_, err = f.cluster.Client().Set(f.t.Context(), rule.Path, rule.Value)
		f.must(err)
	},
	"node killed":  func(f *fleet) { f.killNodes(1) },
	"nodes killed": func(f *fleet) { f.killNodes(2 + f.rand.IntN(2)) },
	"node frozen": func(f *fleet) {
		n := f.cluster.Nodes()[f.rand.IntN(3)]
		n.Pause()
		f.pauseUpTo(15 * time.Second)
		n.Resume()
	},
}

// TestFleet crosses the changes with the faults. All else is random: the number of instances, their
// flags, the victim, and the time and length of the fault.
func TestFleet(t *testing.T) {
	need.Tier(t, need.Long)
	need.NoRace(t, "all of the code runs in other processes")
	need.Program(t, "perl")
	seed := testbed.Rand(t).Uint64()
	changes := slices.Sorted(maps.Keys(fleetChanges))
	faults := slices.Sorted(maps.Keys(fleetFaults))
	var wg sync.WaitGroup
	slots := make(chan struct{}, fleetsAtOnce)
	for round := range fleetRounds {
		change := changes[round/len(faults)%len(changes)]
		fault := faults[round%len(faults)]
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			t.Run(fmt.Sprintf("%d,%s,%s", round, change, fault), func(t *testing.T) {
				f := startFleet(t, rand.New(rand.NewPCG(seed, uint64(round))), fault)
				fleetChanges[change](f)
				f.finish()
			})
		})
	}
	wg.Wait()
}

// A fleet is one round of TestFleet. The goroutine of its test owns it.
type fleet struct {
	t       *testing.T
	rand    *rand.Rand
	cluster *testbed.Cluster
	dir     string
	rules   fleetJudge
	fault   string   // a key of fleetFaults
	dirs    []string // the arguments of exec that name its directories

	instances []*fleetInstance
	lives     int
	value     string // the stored value of V
	// hasKilledServer is set if the test may have made a good value fail.
	hasKilledServer bool
}

// A fleetInstance is like a unit of systemd: its exec is started again after an exit.
type fleetInstance struct {
	name, addr string
	exec       *testbed.Process
	life       int
	isHit      bool // in this life
}

// startFleet returns a fleet whose instances have all proved firstValue.
func startFleet(t *testing.T, r *rand.Rand, fault string) *fleet {
	f := &fleet{t: t, rand: r, dir: t.TempDir(), fault: fault, dirs: []string{"/app/env"}}
	f.rules = fleetJudge{settle: fleetSettle - uptimeTick, hasCheck: r.IntN(2) == 0, hasCache: r.IntN(2) == 0}
	f.must(os.WriteFile(f.path("server"), []byte(fleetServer), 0o666))
	nodes := 1
	if strings.HasPrefix(fault, "node") {
		nodes = 3
	}
	f.cluster = testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Nodes: nodes, Keys: true})
	t.Cleanup(f.report)
	if r.IntN(2) == 0 {
		f.dirs = []string{"/common/env", "/app/env", "--lock", "exec.app.env"}
		f.doozer("set", "/common/env/V", fatalValue+"-but-overridden")
	}
	f.doozer("access", "add", "app", "--read", "/app/env/*", "--read", "/common/env/*", "--lock", "exec.app.env", "--out", f.path("key"))
	f.doozer("set", "/app/env/PASSWORD", fleetSecret)
	f.set(firstValue)
	for range 2 + r.IntN(3) {
		f.add()
	}
	f.awaitAllServe(firstValue)
	f.await("rollout lists all instances as current", func() bool {
		out, _ := f.command("rollout", "/app/env", "--wait", fleetLimit.String()).Output()
		return strings.Count(string(out), "current") == len(f.instances)
	})
	return f
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fleet) record(e fleetEvent) { f.must(e.appendTo(f.path("events"))) }

func (f *fleet) events() (events []fleetEvent) {
	text, err := os.ReadFile(f.path("events"))
	f.must(err)
	for line := range strings.Lines(string(text)) {
		var e fleetEvent
		if strings.HasSuffix(line, "\n") {
			f.must(json.Unmarshal([]byte(line), &e))
			events = append(events, e)
		}
	}
	return events
}

// report kills the instances, and prints the logs of a failed round.
func (f *fleet) report() {
	for _, in := range f.instances {
		in.exec.Kill()
	}
	if !f.t.Failed() {
		return
	}
	f.t.Logf("%+v, %q\n%s", f.rules, f.dirs, testbed.Tail(f.path("events"), 200))
	for _, in := range f.instances {
		f.t.Logf("%s, life %d, pid %d:\n%s", in.name, in.life, in.exec.Pid(), testbed.Tail(f.path(in.name+".log"), 30))
	}
}

// command returns a command of an administrator.
func (f *fleet) command(args ...string) *exec.Cmd {
	global := []string{"-a", f.cluster.KeyFile(), "--timeout", fleetLimit.String()}
	return exec.CommandContext(f.t.Context(), programs.Doozer(f.t), append(global, args...)...)
}

func (f *fleet) doozer(args ...string) {
	f.t.Helper()
	if out, err := f.command(args...).CombinedOutput(); err != nil {
		f.t.Fatalf("doozer %q: %v\n%s", args, err, out)
	}
}

// write runs a command after which V has the given value.
func (f *fleet) write(value string, args ...string) {
	f.record(fleetEvent{Kind: valueIsSet, Value: value})
	f.doozer(args...)
	f.record(fleetEvent{Kind: valueIsStored, Value: value})
	f.value = value
}

func (f *fleet) set(value string) { f.write(value, "set", "/app/env/V", value) }

func (f *fleet) add() {
	in := &fleetInstance{name: fmt.Sprint("instance", len(f.instances)), addr: loopback.Addr(f.t)}
	f.launch(in)
	f.instances = append(f.instances, in)
}

// launch starts the next life of an instance.
func (f *fleet) launch(in *fleetInstance) {
	f.lives++
	in.life = f.lives
	in.isHit = false
	args := append([]string{"-a", f.path("key"), "exec", "--settle", fleetSettle.String()}, f.dirs...)
	if f.rules.hasCheck {
		args = append(args, "--check", "http://"+in.addr+"/")
	}
	if f.rules.hasCache {
		args = append(args, "--cache", f.path(in.name+".cache"))
	}
	host, port, err := net.SplitHostPort(in.addr)
	f.must(err)
	args = append(args, "--", "perl", f.path("server"), f.path("events"), f.path(in.name+".lock"), host, port, fmt.Sprint(in.life))
	f.record(fleetEvent{Kind: lifeBegins, Life: in.life})
	in.exec, err = testbed.StartProcess(f.path(in.name+".log"), programs.Doozer(f.t), args...)
	f.must(err)
}

// hasEnded reports whether the exec of an instance and its server have exited.
func (f *fleet) hasEnded(in *fleetInstance) bool {
	if in.exec.Running() {
		return false
	}
	syscall.ForkLock.RLock() // a child of another round would inherit the lock for a moment
	defer syscall.ForkLock.RUnlock()
	lock, err := lockFile(f.path(in.name + ".lock"))
	return err == nil && lock.Close() == nil
}

// await waits until ok returns true. Meanwhile it judges, and launches the instances that have ended.
func (f *fleet) await(what string, ok func() bool) {
	f.t.Helper()
	testbed.Eventually(f.t, fleetLimit, what, func() (bool, string) {
		f.must(f.rules.judge(f.events()))
		for _, in := range f.instances {
			if !f.hasEnded(in) {
				continue
			}
			if !in.isHit {
				f.t.Fatalf("the exec of %s has exited by itself", in.name)
			}
			f.launch(in)
		}
		if ok() {
			return true, ""
		}
		time.Sleep(fleetSettle / 20) // each try reads the whole log
		return false, ""
	})
}

// pause lets time pass, as a part of the story.
func (f *fleet) pause(d time.Duration) {
	end := time.Now().Add(d)
	f.await("a pause ends", func() bool { return time.Now().After(end) })
}

func (f *fleet) pauseUpTo(d time.Duration) { f.pause(time.Duration(f.rand.Int64N(int64(d)))) }

// latest returns the last event of an instance's life.
func (f *fleet) latest(in *fleetInstance) (last fleetEvent) {
	for _, e := range f.events() {
		if e.Life == in.life && e.Kind != lifeIsHit && e.Kind != lifeFreezes {
			last = e
		}
	}
	return last
}

// serves returns the value with which an instance serves, or "".
func (f *fleet) serves(in *fleetInstance) string {
	if e := f.latest(in); e.Kind == serverListens && !isBadValue(e.Value) && syscall.Kill(e.Pid, 0) == nil {
		return e.Value
	}
	return ""
}

func (f *fleet) awaitAllServe(value string) {
	f.t.Helper()
	f.await("all serve with "+value, func() bool {
		return !slices.ContainsFunc(f.instances, func(in *fleetInstance) bool { return f.serves(in) != value })
	})
}

func (f *fleet) anyInstance() *fleetInstance { return f.instances[f.rand.IntN(len(f.instances))] }

// lastStarted returns the instance that probably has the turn.
func (f *fleet) lastStarted() *fleetInstance {
	return slices.MaxFunc(f.instances, func(a, b *fleetInstance) int { return int(f.latest(a).At - f.latest(b).At) })
}

func (f *fleet) noteHit(in *fleetInstance) {
	in.isHit = true
	f.record(fleetEvent{Kind: lifeIsHit, Life: in.life})
}

func (f *fleet) hit(in *fleetInstance, sig syscall.Signal) {
	f.noteHit(in)
	f.must(in.exec.Signal(sig))
}

// killServer kills a process that a server has logged.
func (f *fleet) killServer(pidOf func(fleetEvent) int) {
	in := f.anyInstance()
	var e fleetEvent
	f.await("the victim listens", func() bool {
		e = f.latest(in)
		return e.Kind == serverListens
	})
	f.hasKilledServer = true
	f.noteHit(in)
	syscall.Kill(pidOf(e), syscall.SIGKILL) // it may just have exited
}

func (f *fleet) killNodes(count int) {
	victims := f.rand.Perm(3)[:count]
	for _, i := range victims {
		f.cluster.Nodes()[i].Kill()
	}
	f.pauseUpTo(20 * time.Second)
	for _, i := range victims {
		f.cluster.Nodes()[i].Start()
	}
}

// A rolloutResult is the end of doozer rollout --wait.
type rolloutResult struct {
	status int
	output string
}

// rollout starts doozer rollout --wait, and returns a function that waits for its result.
func (f *fleet) rollout() func() rolloutResult {
	cmd := f.command("rollout", "/app/env", "--wait", fleetLimit.String())
	var r rolloutResult
	var logErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		out, err := cmd.CombinedOutput()
		r = rolloutResult{cmd.ProcessState.ExitCode(), string(out)}
		if err == nil {
			logErr = fleetEvent{Kind: rolloutPasses}.appendTo(f.path("events"))
		}
	}()
	f.t.Cleanup(func() { <-done })
	return func() rolloutResult {
		f.await("rollout ends", func() bool {
			select {
			case <-done:
				return true
			default:
				return false
			}
		})
		f.must(logErr)
		f.checkSecrets("rollout", r.output)
		return r
	}
}

// change stores a value, and lets the fault happen while rollout waits.
func (f *fleet) change(value string) func() rolloutResult {
	f.set(value)
	result := f.rollout()
	if f.fault == restartOfAll && isBadValue(value) {
		// Before the first failure, that is like a first start, which keeps the stored value.
		result()
		result = func() rolloutResult { return f.rollout()() }
	}
	f.pauseUpTo(3 * fleetSettle)
	fleetFaults[f.fault](f)
	return result
}

func (f *fleet) changeWell() {
	result := f.change("good")
	if f.hasKilledServer && result().status == 1 { // the turn has rightly failed
		f.write(f.value, "touch", "/app/env/V")
		result = f.rollout()
	}
	f.awaitSuccess(result)
}

func (f *fleet) awaitSuccess(result func() rolloutResult) {
	f.t.Helper()
	if r := result(); r.status != 0 {
		f.t.Fatalf("rollout of a good value: status %d\n%s", r.status, r.output)
	}
	f.awaitAllServe(f.value)
}

// changeBadly stores a bad value, and returns the advice of rollout when the change has stopped.
func (f *fleet) changeBadly() (undo []string) {
	value := fatalValue
	if f.rules.hasCheck && f.rand.IntN(3) > 0 {
		value = sickValue
	}
	return f.awaitStop(f.change(value + "-" + fleetSecret))
}

// touch makes the bad value fail once more.
func (f *fleet) touch() (undo []string) {
	before := len(f.events())
	f.write(f.value, "touch", "/app/env/V")
	f.await("the value is tried again", func() bool {
		return slices.ContainsFunc(f.events()[before:], func(e fleetEvent) bool { return e.Kind == serverStarts && e.Value == f.value })
	})
	return f.awaitStop(f.rollout())
}

var undoAdvice = regexp.MustCompile(`run: doozer .*(undo [\d ]+)`)

// awaitStop waits until a bad change has stopped, and all instances serve as before.
func (f *fleet) awaitStop(result func() rolloutResult) (undo []string) {
	f.t.Helper()
	r := result()
	if f.hasKilledServer && strings.Contains(r.output, "previous variables too") { // it had just gone back
		f.await("the value is blamed", func() bool {
			out, _ := f.command("rollout", "/app/env").CombinedOutput()
			return undoAdvice.Match(out)
		})
		r = f.rollout()()
	}
	advice := undoAdvice.FindStringSubmatch(r.output)
	if r.status != 1 || advice == nil || !strings.Contains(r.output, "changes of V") && !f.hasKilledServer {
		f.t.Fatalf("rollout of a bad value: status %d; want 1, the variable and the undo\n%s", r.status, r.output)
	}
	f.awaitAllServe(firstValue)
	f.pause(2 * fleetSettle) // the next instance would now take its turn
	f.awaitAllServe(firstValue)
	return strings.Fields(advice[1])
}

func (f *fleet) undo(args []string) {
	f.write(firstValue, args...)
	f.awaitSuccess(f.rollout())
}

func (f *fleet) checkSecrets(source, text string) {
	if strings.Contains(text, fleetSecret) {
		f.t.Errorf("%s shows a value:\n%s", source, text)
	}
}

// finish stops all instances, which must leave nothing behind.
func (f *fleet) finish() {
	for _, in := range f.instances {
		f.hit(in, syscall.SIGTERM)
	}
	for _, in := range f.instances {
		testbed.Eventually(f.t, fleetLimit, in.name+" ends", func() (bool, string) { return f.hasEnded(in), "" })
		f.checkSecrets(in.name, testbed.Tail(f.path(in.name+".log"), 1000))
	}
	f.must(f.rules.judge(f.events()))
}
