package clients_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// maxResponse is the maximum length of a response, in bytes.
const maxResponse = 16 << 20

// actor is a process of a driver, with its own links to the nodes. One goroutine at a
// time may call its methods.
type actor struct {
	r      *run
	name   string
	driver driver
	links  *links
	labels map[string]*call

	cmd    *exec.Cmd // nil before the first request
	stdin  io.WriteCloser
	exited chan struct{} // closed when the process has exited, and its output was read

	mu    sync.Mutex
	calls []*call // guarded by mu; the id of a call is its index + 1
}

// call is a request to a driver.
type call struct {
	id     int
	args   fields
	result chan fields // receives the response
}

func newActor(r *run, name string, d driver) *actor {
	return &actor{r: r, name: name, driver: d, links: newLinks(r.t, r.site), labels: map[string]*call{}}
}

// step performs a step whose subject is the actor.
func (a *actor) step(s step, args fields) (fields, error) {
	earlier := a.labels[args["of"]]
	if args["of"] != "" && earlier == nil {
		return nil, fmt.Errorf("no earlier request of %s has the label %s", a.name, args["of"])
	}
	if got, err := a.links.step(s.verb, args); !errors.Is(err, errors.ErrUnsupported) {
		return got, err
	}
	switch s.verb {
	case "is":
		return nil, a.use(args["driver"])
	case "await":
		return a.await(earlier)
	case "pending":
		if len(earlier.result) > 0 {
			return nil, fmt.Errorf("the request has the response %s", <-earlier.result)
		}
		return nil, nil
	case "pause", "resume", "kill", "interrupt", "exit":
		return nil, a.control(s.verb)
	}
	c, err := a.send(s.verb, args)
	if err != nil {
		return nil, err
	}
	if s.label != "" {
		a.labels[s.label] = c
	}
	if s.background {
		return nil, nil
	}
	return a.await(c)
}

// use selects the driver with the given name.
func (a *actor) use(name string) error {
	all := append(slices.Clone(drivers), commandDriver)
	i := slices.IndexFunc(all, func(d driver) bool { return d.name == name })
	if i < 0 {
		return fmt.Errorf("there is no driver %s", name)
	}
	a.driver = all[i]
	return nil
}

// start starts the process. It is killed after the test, with all its children.
func (a *actor) start() error {
	t := a.r.t
	program := a.driver.command[0]
	if built, err := exec.LookPath(filepath.Join(a.r.site.programs, program)); err == nil {
		program = built
	}
	need.Program(t, program)
	log, err := os.Create(a.r.tempFile())
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, a.driver.command[1:]...)
	cmd.Env = append(os.Environ(), "PATH="+a.r.site.programs+string(os.PathListSeparator)+os.Getenv("PATH"))
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if a.stdin, err = cmd.StdinPipe(); err != nil {
		return err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	a.cmd = cmd
	a.exited = make(chan struct{})
	go func() {
		defer close(a.exited)
		a.receive(stdout)
		cmd.Wait()
	}()
	t.Cleanup(func() {
		a.control("kill")
		if t.Failed() {
			t.Logf("stderr of %s (%s):\n%s", a.name, a.driver.name, testbed.Tail(log.Name(), 40))
		}
	})
	return nil
}

// receive passes responses to their calls, until the process closes stdout.
func (a *actor) receive(stdout io.Reader) {
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, maxResponse)
	answered := map[int]bool{}
	for lines.Scan() {
		got, err := a.r.place.result(lines.Bytes())
		id := got.number("id", 0)
		a.mu.Lock()
		if err != nil || id < 1 || id > len(a.calls) || answered[id] {
			a.r.t.Errorf("%s printed %.200q, which is not the response to a pending request", a.name, lines.Text())
		} else {
			answered[id] = true
			a.calls[id-1].result <- got
		}
		a.mu.Unlock()
	}
}

// send sends a request. The first one starts the process and opens its client.
func (a *actor) send(verb string, args fields) (*call, error) {
	if a.cmd == nil {
		if err := a.start(); err != nil {
			return nil, err
		}
		if verb != "open" {
			if _, err := a.do("open", nil); err != nil {
				return nil, err
			}
		}
	}
	req := map[string]any{}
	if verb == "open" {
		req = a.links.target(args)
		req["ttl_ms"], req["timeout_ms"] = defaultTTL.Milliseconds(), patience.Milliseconds()
		args = maps.Clone(args)
		delete(args, "nodes")
	}
	for name, value := range a.r.place.request(args) {
		if ms, ok := value.(int64); ok && strings.HasSuffix(name, "_ms") {
			value = ms * a.r.slowness()
		}
		req[name] = value
	}
	if earlier := a.labels[args["of"]]; earlier != nil {
		req["of"] = earlier.id
	}
	a.mu.Lock()
	c := &call{id: len(a.calls) + 1, args: args, result: make(chan fields, 1)}
	a.calls = append(a.calls, c)
	a.mu.Unlock()
	req["id"], req["do"] = c.id, verb
	return c, json.NewEncoder(a.stdin).Encode(req)
}

// await waits for the response to a call.
func (a *actor) await(c *call) (fields, error) {
	select {
	case got := <-c.result:
		return got, nil
	case <-a.exited:
		if len(c.result) > 0 {
			return <-c.result, nil
		}
		return nil, fmt.Errorf("%s exited: %v", a.name, a.cmd.ProcessState)
	case <-time.After(patience):
		return nil, fmt.Errorf("%s did not respond within %v", a.name, patience)
	}
}

// do makes a call that must succeed. Later calls can refer to it by its verb.
func (a *actor) do(verb string, args fields) (fields, error) {
	c, err := a.send(verb, args)
	if err != nil {
		return nil, err
	}
	a.labels[verb] = c
	got, err := a.await(c)
	if err == nil && got["error"] != "" {
		err = fmt.Errorf("%s %s: %s", a.name, verb, got)
	}
	return got, err
}

// control pauses, resumes or stops the process.
func (a *actor) control(verb string) error {
	if a.cmd == nil {
		return errors.New("the process has not started")
	}
	select {
	case <-a.exited:
		return errors.New("the process has exited with status " + strconv.Itoa(a.cmd.ProcessState.ExitCode()))
	default:
	}
	group := -a.cmd.Process.Pid
	switch verb {
	case "pause":
		return syscall.Kill(group, syscall.SIGSTOP)
	case "resume":
		return syscall.Kill(group, syscall.SIGCONT)
	case "kill":
		syscall.Kill(group, syscall.SIGKILL)
	case "interrupt":
		syscall.Kill(group, syscall.SIGINT)
	case "exit":
		a.stdin.Close()
	}
	select {
	case <-a.exited:
		return nil
	case <-time.After(patience):
		return fmt.Errorf("%s did not exit within %v", a.name, patience)
	}
}
