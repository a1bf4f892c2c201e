//go:build !linux

package transport

import (
	"net"
	"time"
)

// setUserTimeout does nothing, because only Linux has TCP_USER_TIMEOUT.
func setUserTimeout(net.Conn, time.Duration) {}

// packetBytes returns an amount of data that fills a packet.
func packetBytes(net.Conn) int { return maxPacketBytes }
