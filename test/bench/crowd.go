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

// crowd is a number of programs in child processes; see program.go. The first
// failure of any program ends the measurement.
type crowd struct {
	ctx    context.Context
	writer conn
	parts  []*crowdPart
}

// crowdPart is one process of a crowd.
type crowdPart struct {
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Reader
}

// startCrowd starts the processes of n programs that will connect to target. They
// are killed when ctx is done. The caller must call stop, even after an error.
func startCrowd(ctx context.Context, writer conn, target string, n int) (*crowd, error) {
	c := &crowd{ctx: ctx, writer: writer}
	if err := writer.set(ctx, crowdFile, nil); err != nil {
		return c, err
	}
	for ; n > 0; n -= programsPerProcess {
		cmd := exec.CommandContext(ctx, "/proc/self/exe", programsArg, target, strconv.Itoa(min(n, programsPerProcess)))
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		in, err1 := cmd.StdinPipe()
		out, err2 := cmd.StdoutPipe()
		if err := errors.Join(err1, err2); err != nil {
			return c, err
		}
		if err := cmd.Start(); err != nil {
			return c, err
		}
		c.parts = append(c.parts, &crowdPart{cmd, in, bufio.NewReader(out)})
	}
	return c, nil
}

func (c *crowd) stop() {
	for _, p := range c.parts {
		_ = p.cmd.Process.Kill() // it may have failed and exited
		_ = p.cmd.Wait()
	}
}

// first returns the part of c that is in its first process.
func (c *crowd) first() *crowd { return &crowd{c.ctx, c.writer, c.parts[:1]} }

// run makes all processes run each of the commands, and waits until they are done.
func (c *crowd) run(commands ...string) error {
	for _, command := range commands {
		for _, p := range c.parts {
			if _, err := fmt.Fprintln(p.in, command); err != nil {
				return err
			}
		}
		for _, p := range c.parts {
			switch line, err := p.out.ReadString('\n'); {
			case err != nil:
				return fmt.Errorf("%s: %w", command, errors.Join(err, c.ctx.Err()))
			case line != "ok\n":
				return fmt.Errorf("%s: %s", command, strings.TrimSpace(line))
			}
		}
	}
	return nil
}

// change writes crowdFile, and waits until every program has received the change.
func (c *crowd) change() error {
	if err := c.writer.set(c.ctx, crowdFile, nil); err != nil {
		return err
	}
	return c.run("await")
}

// pids returns the ids of the processes.
func (c *crowd) pids() []int {
	var list []int
	for _, p := range c.parts {
		list = append(list, p.cmd.Process.Pid)
	}
	return list
}
