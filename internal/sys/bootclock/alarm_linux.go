package bootclock

import (
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// kernelAlarm is a timerfd. Its goroutine, read, waits in Go's poller until Close.
type kernelAlarm struct {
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
	a.reader.Go(a.read)
	return a, nil
}

func (a *kernelAlarm) read() {
	var expirations [8]byte
	for {
		if _, err := a.file.Read(expirations[:]); err != nil {
			return
		}
		select {
		case a.rings <- time.Now():
		default:
		}
	}
}

func (a *kernelAlarm) Set(at time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(at, 1)))} // 0 would stop the timer
	if err := unix.TimerfdSettime(a.fd, unix.TFD_TIMER_ABSTIME, &spec, nil); err != nil {
		panic("bootclock: timerfd_settime: " + err.Error()) // the descriptor and the time are valid
	}
}

func (a *kernelAlarm) Rings() <-chan time.Time { return a.rings }

func (a *kernelAlarm) Close() {
	a.file.Close()
	a.reader.Wait()
}
