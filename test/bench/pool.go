package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// programsPerProcess limits the programs of one process. A program can have a
// connection to each of three nodes, and a process has a limit of descriptors.
const programsPerProcess = 4000

// programPool simulates many idle programs of users, each with its own client. They run in child
// processes; see program.go. The first failure of any program ends the measurement.
type programPool struct {
	ctx       context.Context
	writer    conn
	processes []*poolProcess
}

// poolProcess is one process of a pool.
type poolProcess struct {
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Reader
}

// startPool starts the processes of n programs that will connect to target. They
// are killed when ctx is done. The caller must call stop, even after an error.
func startPool(ctx context.Context, writer conn, target string, n int) (*programPool, error) {
	pool := &programPool{ctx: ctx, writer: writer}
	if err := writer.set(ctx, watchedFile, nil); err != nil {
		return pool, err
	}
	for ; n > 0; n -= programsPerProcess {
		cmd := exec.CommandContext(ctx, "/proc/self/exe", programsArg, target, strconv.Itoa(min(n, programsPerProcess)))
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		in, err1 := cmd.StdinPipe()
		out, err2 := cmd.StdoutPipe()
		if err := errors.Join(err1, err2); err != nil {
			return pool, err
		}
		if err := cmd.Start(); err != nil {
			return pool, err
		}
		pool.processes = append(pool.processes, &poolProcess{cmd, in, bufio.NewReader(out)})
	}
	return pool, nil
}

func (pool *programPool) stop() {
	for _, p := range pool.processes {
		_ = p.cmd.Process.Kill() // it may have failed and exited
		_ = p.cmd.Wait()
	}
}

// first returns the part of the pool that is in its first process.
func (pool *programPool) first() *programPool {
	return &programPool{pool.ctx, pool.writer, pool.processes[:1]}
}

// run makes all processes run each of the commands, and waits until they are done.
func (pool *programPool) run(commands ...string) error {
	for _, command := range commands {
		for _, p := range pool.processes {
			if _, err := fmt.Fprintln(p.in, command); err != nil {
				return err
			}
		}
		for _, p := range pool.processes {
			switch line, err := p.out.ReadString('\n'); {
			case err != nil:
				return fmt.Errorf("%s: %w", command, errors.Join(err, pool.ctx.Err()))
			case line != "ok\n":
				return fmt.Errorf("%s: %s", command, strings.TrimSpace(line))
			}
		}
	}
	return nil
}

// change writes watchedFile, and waits until every program has received the change.
func (pool *programPool) change() error {
	if err := pool.writer.set(pool.ctx, watchedFile, nil); err != nil {
		return err
	}
	return pool.run("await")
}

// pids returns the ids of the processes.
func (pool *programPool) pids() []int {
	var list []int
	for _, p := range pool.processes {
		list = append(list, p.cmd.Process.Pid)
	}
	return list
}
