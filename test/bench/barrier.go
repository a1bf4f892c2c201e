package main

import (
	"io"
	"os"
	"syscall"
)

// barriers make several processes begin each of their steps at the same time. There is a
// pipe for each step: its read end, then its write end. A process that is ready closes its
// write end, and reads until all others have done so or have exited.
type barriers []*os.File

func newBarriers(steps int) (barriers, error) {
	var b barriers
	for range steps {
		r, w, err := os.Pipe()
		if err != nil {
			b.close()
			return nil, err
		}
		b = append(b, r, w)
	}
	return b, nil
}

// inheritedBarriers returns the barriers that the parent passed as exec.Cmd.ExtraFiles.
func inheritedBarriers(steps int) barriers {
	var b barriers
	for i := range 2 * steps {
		fd := syscall.Stderr + 1 + i
		syscall.CloseOnExec(fd) // a server would keep the pipe open
		b = append(b, os.NewFile(uintptr(fd), "barrier"))
	}
	return b
}

// wait returns when all processes are ready for the step.
func (b barriers) wait(step int) error {
	r, w := b[2*step], b[2*step+1]
	if err := w.Close(); err != nil {
		return err
	}
	_, err := io.ReadAll(r)
	return err
}

func (b barriers) close() {
	for _, f := range b {
		f.Close()
	}
}
