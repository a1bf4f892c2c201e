package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
)

// batchArg as the first argument makes the process run the batch on its standard input.
const batchArg = "-batch"

// loadPrefix is the directory of options.loadFiles.
const loadPrefix = "/load"

// batch is a series of steps on one set of fresh servers. It runs in a process of its
// own, so that it can use the client of another revision, and inherits no heap from
// the previous batch.
type batch struct {
	Servers string // the system that starts the servers
	Rev     string // git revision of doozer; empty for this tree
	Steps   []step
	Sizes   sizes
	Bin     string // directory of the programs
	Dir     string // directory for the data
	Profile string // directory for profiles, or empty
	Group   string // of its workloads
}

// sizes are the flags of the table that change its figures.
type sizes struct {
	For, Warm, Settle, Idle, Rest time.Duration
	Keys, Files, Programs         int
}

// options are the settings and the state that the workloads of a batch share. See sizes and batch.
type options struct {
	duration, warmup, settle, idle, rest time.Duration
	value, files, programs               int
	dir, bin                             string
	profiles                             string // directory for the profiles of the current workload

	many      *fileSet // see manyFiles
	steady    *fileSet // nil until it is loaded
	loadFiles *fileSet // the files that the throughput workloads read and write
}

// step is a workload of tableWorkloads with one kind of client. Running it sets Figures or Err.
type step struct {
	Work, System string
	Figures      figures
	Err          string
}

// plan returns the batches that measure rows. Those of a group are adjacent.
func plan(rows []row, revs []string, withEtcd bool) []*batch {
	var all []*batch
	add := func(w *workload, system, rev string) {
		servers := serversOf(system)
		i := slices.IndexFunc(all, func(b *batch) bool { return b.Group == w.group && b.Servers == servers && b.Rev == rev })
		if i < 0 {
			i = len(all)
			all = append(all, &batch{Servers: servers, Rev: rev, Group: w.group})
		}
		if !slices.ContainsFunc(all[i].Steps, func(s step) bool { return s.Work == w.name && s.System == system }) {
			all[i].Steps = append(all[i].Steps, step{Work: w.name, System: system})
		}
	}
	for _, w := range tableWorkloads {
		for _, r := range rows {
			if r.workload != w {
				continue
			}
			add(w, r.doozer, "")
			for _, rev := range revs {
				add(w, r.doozer, rev)
			}
			for _, system := range r.etcd {
				if withEtcd {
					add(w, system, "")
				}
			}
		}
	}
	return all
}

// start starts the process of b. The returned function waits for it, and returns the
// steps with their results. If the process fails, so do all steps.
func (b *batch) start(ready barriers) (wait func() []step) {
	exe := "/proc/self/exe"
	if b.Rev != "" {
		exe = filepath.Join(b.Bin, "bench")
	}
	in, err := json.Marshal(b)
	var out bytes.Buffer
	cmd := exec.Command(exe, batchArg)
	cmd.Stdin = bytes.NewReader(in)
	cmd.Stdout = &out
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = ready
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err == nil {
		err = cmd.Start()
	}
	return func() []step {
		if err == nil {
			err = cmd.Wait()
		}
		var steps []step
		if err == nil {
			err = json.Unmarshal(out.Bytes(), &steps)
		}
		if err != nil {
			return b.failed(err)
		}
		return steps
	}
}

// failed returns the steps of b, each with the error err.
func (b *batch) failed(err error) []step {
	steps := slices.Clone(b.Steps)
	for i := range steps {
		steps[i].Err = fmt.Sprintf("batch of %s: %v", b.Servers, err)
	}
	return steps
}

// runBatch is the main function of the process of a batch.
func runBatch() error {
	setGC()
	var b batch
	if err := json.NewDecoder(os.Stdin).Decode(&b); err != nil {
		return err
	}
	if err := b.run(inheritedBarriers(len(b.Steps))); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(b.Steps)
}

// run starts the servers, runs the steps and stops the servers.
func (b *batch) run(ready barriers) error {
	if err := os.MkdirAll(b.Dir, 0o755); err != nil {
		return err
	}
	o := &options{
		duration: b.Sizes.For, warmup: b.Sizes.Warm, settle: b.Sizes.Settle, idle: b.Sizes.Idle, rest: b.Sizes.Rest,
		files: b.Sizes.Files, programs: b.Sizes.Programs,
		value: tableValue, dir: b.Dir, bin: b.Bin,
		loadFiles: newFileSet(loadPrefix, b.Sizes.Keys, tableValue),
	}
	servers := newSystem(b.Servers)
	var links network
	defer links.close()
	delay := map[string]time.Duration{distantGroup: peerDelay, remoteGroup: remoteDelay}[b.Group]
	if delay > 0 {
		servers.(raftSystem).use(&links)
	}
	defer servers.stop()
	bin, err := servers.program(b.Bin)
	if err != nil {
		return err
	}
	syscall.Sync() // pending writes of the previous batch must not slow this one down
	if err := servers.start(bin, b.Dir, 3); err != nil {
		for _, p := range servers.nodes() {
			fmt.Fprintf(os.Stderr, "%s", testbed.Tail(p.log, 20))
		}
		return err
	}
	links.delayPeers(delay)
	for i := range b.Steps {
		t := &b.Steps[i]
		if b.Profile != "" {
			o.profiles = filepath.Join(b.Profile, t.Work+"."+atRev(t.System, b.Rev))
		}
		if t.workload().needsFiles {
			if err := o.loadFiles.fillOnce(servers); err != nil {
				return err
			}
		}
		if err := ready.wait(i); err != nil {
			return err
		}
		start := time.Now()
		if t.Figures, err = t.run(servers, o); err != nil {
			t.Figures = nil
			t.Err = err.Error()
		}
		fmt.Fprintf(os.Stderr, "%-22s %-18s %4.1fs  %s\n", atRev(t.System, b.Rev), t.Work, time.Since(start).Seconds(), formatRound(t.Figures, err))
	}
	return nil
}

func (t *step) workload() *workload {
	return tableWorkloads[slices.IndexFunc(tableWorkloads, func(w *workload) bool { return w.name == t.Work })]
}

func (t *step) run(servers system, o *options) (figures, error) {
	f, err := t.workload().do(withClients(servers, t.System), o)
	if slices.ContainsFunc(servers.nodes(), func(p *process) bool { return !p.Running() }) {
		err = errors.Join(err, errors.New("a server has exited"))
	}
	return f, err
}

// atRev returns the name under which the results of a system at a revision are kept.
func atRev(system, rev string) string {
	if rev == "" {
		return system
	}
	return system + "@" + rev
}
