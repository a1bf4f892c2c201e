package lockcheck

import (
	"cmp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// A startMethod is a way in which people start the program ./server.
type startMethod struct {
	name    string
	command string // the words after "--"
	file    string // the text of the file "start"
	// exitsNormally is set if a signal to the first process alone looks like a normal exit.
	exitsNormally bool
	// survivesInterrupt is set if SIGINT does not end the command, with or without doozer.
	survivesInterrupt bool
	// survivesReload is the same for SIGHUP and SIGUSR1, which only the first process gets.
	survivesReload bool
}

const trapped = " HUP INT QUIT TERM USR1\n"

// The scripts name their shell, because dash and bash treat SIGQUIT differently.
var starts = []startMethod{
	{name: "plain script", command: "dash start", file: "./server serve old\necho done"},
	{name: "directly", command: "./server serve old"},
	{name: "exec", command: "dash start", file: "exec ./server serve old"},
	{name: "bash", command: "bash start", file: "./server serve old\necho done"},
	{name: "background", command: "dash start", file: "./server serve old &\nwait"},
	{name: "trap that waits", command: "dash start", file: "trap 'kill $!; wait'" + trapped + "./server serve old &\nwait"},
	{name: "trap that exits", command: "dash start", file: "trap 'exit 0'" + trapped + "./server serve old &\nwait", exitsNormally: true},
	{name: "pipeline", command: "dash start", file: "./server serve old | cat"},
	{name: "timeout", command: "timeout 1h dash start", file: "./server serve old\necho done"},
	{name: "timeout in a script", command: "dash start", file: "timeout 1h ./server serve old\necho done", survivesInterrupt: true},
	{name: "timeout in the background", command: "dash start", file: "timeout 1h ./server serve old &\nwait"},
	underMake,
}

var underMake = startMethod{name: "make", command: "make -f start", file: "all:\n\t./server serve old; echo done", survivesReload: true}

// An endMethod is a way in which a command ends.
type endMethod struct {
	name string
	// verb has the words before "--". NAME stands for a name that no other trial uses.
	verb string
	// lock is the name of the lock. It is empty if the verb has no next holder.
	lock string
	// next is the verb of the next holder, if it differs. once repeats no successful run.
	next string
	// trigger is a line of doozer that makes the verb run its command.
	trigger  string
	terminal bool
	// firstAlone is set if only the first process of the command gets a signal.
	firstAlone bool
	// interrupts is set if the signal is SIGINT.
	interrupts bool
	// reloads is set if it is SIGHUP or SIGUSR1, as a request to reload.
	reloads bool
	// nohup is set if doozer runs under nohup.
	nohup bool
	end   func(*trial)
}

func toDoozer(sig syscall.Signal) func(*trial) {
	return func(tr *trial) { tr.signal(tr.old.Process.Pid, sig) }
}

func typing(key string) func(*trial) {
	return func(tr *trial) {
		tr.awaitProbe()
		if _, err := tr.keyboard.WriteString(key); err != nil {
			tr.t.Fatal(err)
		}
	}
}

const plainLock = "lock --ttl 10m NAME"

var closedTerminal = endMethod{name: "closed terminal", verb: plainLock, lock: "NAME", terminal: true, end: func(tr *trial) { tr.keyboard.Close() }}

var endings = []endMethod{
	{name: "SIGTERM", verb: plainLock, lock: "NAME", end: toDoozer(syscall.SIGTERM)},
	{name: "Ctrl-C", verb: plainLock, lock: "NAME", terminal: true, interrupts: true, end: typing("\x03")},
	{name: "Ctrl-Backslash", verb: plainLock, lock: "NAME", terminal: true, end: typing("\x1c")},
	closedTerminal,
	{name: "SIGINT", verb: plainLock, lock: "NAME", interrupts: true, end: toDoozer(syscall.SIGINT)},
	{name: "SIGHUP", verb: plainLock, lock: "NAME", reloads: true, end: toDoozer(syscall.SIGHUP)},
	{name: "SIGQUIT", verb: plainLock, lock: "NAME", end: toDoozer(syscall.SIGQUIT)},
	{name: "SIGUSR1", verb: plainLock, lock: "NAME", reloads: true, end: toDoozer(syscall.SIGUSR1)},
	{name: "doozer killed", verb: plainLock, lock: "NAME", end: toDoozer(syscall.SIGKILL)},
	{name: "lock lost", verb: "lock NAME", lock: "NAME", end: toDoozer(syscall.SIGSTOP)},
	{name: "SIGTERM to the group", verb: plainLock, lock: "NAME", end: func(tr *trial) {
		tr.awaitProbe()
		tr.signal(-tr.firstProcess(), syscall.SIGTERM) // as timeout does when it expires
	}},
	{name: "SIGTERM to the first process", verb: plainLock, lock: "NAME", firstAlone: true, end: func(tr *trial) {
		tr.awaitProbe()
		tr.signal(tr.firstProcess(), syscall.SIGTERM)
	}},
	{name: "elect", verb: "elect --ttl 10m --grace 1m NAME", lock: "NAME", end: toDoozer(syscall.SIGTERM)},
	{name: "run", verb: "run --ttl 10m --grace 1m --count 1 NAME", lock: "NAME", end: toDoozer(syscall.SIGTERM)},
	{name: "once", verb: "once --ttl 10m --grace 1m --every 1d NAME", lock: "once/NAME/run",
		next: "lock --ttl 10m once/NAME/run", end: toDoozer(syscall.SIGTERM)},
	{name: "registry join", verb: "registry join --grace 1m NAME h:1", end: toDoozer(syscall.SIGTERM)},
	{name: "render", verb: "render --grace 1m start rendered", end: toDoozer(syscall.SIGTERM)},
	{name: "watch", verb: "watch --grace 1m --from 1 /NAME --exec", trigger: "set /NAME 1", end: toDoozer(syscall.SIGTERM)},
	{name: "queue work", verb: "queue work --ttl 10m --grace 1ms NAME", trigger: "queue put NAME job", end: toDoozer(syscall.SIGTERM)},
}

// TestCommands crosses the ways to start a program with the ways to end a command. It
// judges only whether the programs of two holders ran at once, and whether a shutdown was
// cut short. The second tier has the first row and the first two columns of the table,
// without the ending that waits for a TTL.
func TestCommands(t *testing.T) {
	need.NoRace(t, "all of the code runs in other processes")
	for _, name := range []string{"bash", "dash", "make", "timeout"} {
		need.Program(t, name)
	}
	need.Signals()

	c := testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Nodes: 1})
	var wg sync.WaitGroup
	slots := make(chan struct{}, 6) // a trial mostly waits
	for column, e := range endings {
		for row, s := range starts {
			isShort := (row == 0 || column < 2) && e.name != "lock lost"
			noSignalEndsIt := e.firstAlone && s.exitsNormally || e.interrupts && s.survivesInterrupt
			if noSignalEndsIt || !isShort && !need.AtLeast(need.Long) {
				continue
			}
			slots <- struct{}{}
			wg.Go(func() {
				defer func() { <-slots }()
				t.Run(e.name+","+s.name, func(t *testing.T) { newTrial(t, c, s, e).run() })
			})
		}
	}
	wg.Wait()
}

func (tr *trial) run() {
	if tr.trigger != "" {
		if err := tr.doozer(tr.trigger).Wait(); err != nil {
			tr.t.Fatal(err)
		}
	}
	tr.startOld()
	tr.await("the old server runs", func() bool { return tr.logged("old runs") })
	if tr.lock != "" {
		tr.doozer(cmp.Or(tr.next, tr.verb) + " -- ./server serve next")
		tr.await("the next holder waits", tr.hasWaiter)
	}
	tr.end(tr)
	if tr.reloads && tr.survivesReload {
		tr.signal(tr.old.Process.Pid, syscall.SIGTERM)
	}
	if tr.lock != "" {
		tr.await("the next server starts", func() bool { return tr.logged("next ") })
	}
	if tr.logged("next overlaps") {
		tr.t.Fatalf("two holders' programs ran at once\n%s", tr)
	}
	tr.await("all servers have exited", tr.serversAreGone)
	if !tr.logged("old has stopped") {
		tr.t.Errorf("the shutdown was cut short\n%s", tr)
	}
}

func (tr *trial) logged(event string) bool { return strings.Contains(tr.read("log"), event) }
