package transfer

import (
	"time"

	"golang.org/x/sys/unix"
)

func isDraining(fd int, d time.Duration) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.Notsent_bytes == 0 {
		return false
	}
	// A peer that doesn't read acknowledges probes, but gets no data. One that has
	// vanished gets data again and again, but acknowledges nothing.
	idle := max(info.Last_data_sent, info.Last_ack_recv)
	return time.Duration(idle)*time.Millisecond < d
}
