//go:build !linux

package process

import (
	"context"
	"errors"
	"net"
	"time"
)

// Process is implemented on Linux only.
type Process struct{ Pid int }

// ErrUnknown means that the process was not found on this host.
var ErrUnknown = errors.New("its process can't be killed on this system")

func Find(addr net.Addr, dir string, in map[string]string) Process { return Process{} }

func (p Process) Gone() bool { return true }

func (p Process) Saving() int64 { return 0 }

func (p Process) CPU() (main, all time.Duration) { return 0, 0 }

func (p Process) Kill(context.Context) (sent bool, err error) { return false, ErrUnknown }

func (p Process) Wait(context.Context) (exited bool) { return false }
