package cli

import (
	"context"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// UntilUnread returns a context that is also canceled when stdout is a pipe or
// socket and its reader closes it. Without this, a verb that prints rarely would
// notice the closed pipe only at its next line: 'doozer elect --observe NAME | head
// -1' would wait for one more change. The caller must call cancel.
func (c *Env) UntilUnread(ctx context.Context) (within context.Context, cancel func()) {
	within, end := context.WithCancel(ctx)
	out, ok := c.Out.(*os.File)
	if !ok {
		return within, end
	}
	stop, stopped, err := os.Pipe()
	if err != nil {
		return within, end // then only the next write notices a closed stdout
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		if awaitUnread(int(out.Fd()), int(stop.Fd())) {
			end()
		}
	})
	return within, func() {
		end()
		stopped.Close()
		wg.Wait()
		stop.Close()
	}
}

// awaitUnread returns true when all readers of out have closed it, and false when
// the other end of stop is closed.
func awaitUnread(out, stop int) bool {
	for {
		ends := []unix.PollFd{{Fd: int32(out)}, {Fd: int32(stop)}}
		_, err := unix.Poll(ends, -1)
		switch {
		case err == unix.EINTR:
		case err != nil || ends[1].Revents != 0:
			return false
		case ends[0].Revents != 0:
			return ends[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
	}
}
