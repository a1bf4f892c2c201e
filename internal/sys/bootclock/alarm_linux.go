package bootclock

import (
	"math"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// kernelLag delays the kernel's timer, so that it rings only if Go's timer is late.
const kernelLag = 10 * time.Millisecond

// kernelAlarm is a timer of Go, and a timerfd for the case of a suspension. The timerfd alone would
// be seconds late in a busy program: a goroutine that the poller wakes runs last, and one that a timer
// wakes runs next. Its goroutine, read, waits in the poller until Close.
type kernelAlarm struct {
	timer  *time.Timer
	fd     int
	file   *os.File // owns fd
	rings  chan time.Time
	reader sync.WaitGroup
}

func newKernelAlarm() (Alarm, error) {
	fd, err := unix.TimerfdCreate(clockID, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	a := &kernelAlarm{fd: fd, file: os.NewFile(uintptr(fd), "timerfd"), rings: make(chan time.Time, 1)}
	if err := a.file.SetReadDeadline(time.Time{}); err != nil { // the poller has not accepted it
		a.file.Close()
		return nil, err
	}
	a.timer = time.AfterFunc(time.Hour, a.ring)
	a.timer.Stop()
	a.reader.Go(a.read)
	return a, nil
}

func (a *kernelAlarm) read() {
	var expirations [8]byte
	for {
		if _, err := a.file.Read(expirations[:]); err != nil {
			return
		}
		a.ring()
	}
}

func (a *kernelAlarm) ring() {
	select {
	case a.rings <- time.Now():
	default:
	}
}

func (a *kernelAlarm) Set(at time.Duration) {
	a.timer.Reset(at - Now())
	lagged := min(at, math.MaxInt64-kernelLag) + kernelLag
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(lagged, 1)))} // 0 would stop the timer
	if err := unix.TimerfdSettime(a.fd, unix.TFD_TIMER_ABSTIME, &spec, nil); err != nil {
		panic("bootclock: timerfd_settime: " + err.Error()) // the descriptor and the time are valid
	}
}

func (a *kernelAlarm) Rings() <-chan time.Time { return a.rings }

func (a *kernelAlarm) Close() {
	a.timer.Stop()
	a.file.Close()
	a.reader.Wait()
}
