package doozertest

import (
	"bytes"
	"context"
	"io"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Link describes a slow link. Both directions have this delay and rate, and don't affect
// each other. The zero value is a link that takes no time.
type Link struct {
	// Delay is the time that a byte travels. A round trip takes twice as long, and so
	// does opening a connection.
	Delay time.Duration
	// BitsPerSecond is the rate, which all connections on the link share fairly. Zero
	// means no limit.
	BitsPerSecond int
}

const (
	// A packet has the bytes that a link sends in packetTime, but at least minPacket and
	// at most maxPacket. Smaller packets would cost more processor time.
	packetTime = 5 * time.Millisecond
	minPacket  = 1500
	maxPacket  = 32 << 10
	// window is the number of packets of a connection that can be on their way. Then the
	// sender's buffer fills, and its writes block.
	window = 128
	// holeBytes is the size of the largest packet that passes a black hole.
	holeBytes = 1400
	// userTimeout is the TCP_USER_TIMEOUT that nodes set. The kernel closes a connection
	// whose data is not acknowledged within it.
	userTimeout = 2 * time.Second
)

// lane is one direction of a slow link.
type lane struct {
	Link
	ctx context.Context // done when the link is healed

	mu        sync.Mutex
	busyUntil time.Time
}

// transmit waits until the first packet of data has left, and returns it. A connection
// queues one packet at a time, so connections take turns.
func (l *lane) transmit(data []byte) packet {
	if l.BitsPerSecond > 0 {
		size := max(minPacket, l.BitsPerSecond/8/int(time.Second/packetTime))
		data = data[:min(size, len(data))]
		l.waitUntil(l.reserve(len(data)))
	}
	return packet{data: bytes.Clone(data), lane: l, arrival: time.Now().Add(l.Delay)}
}

// reserve queues size bytes, and returns when the last of them leaves.
func (l *lane) reserve(size int) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.After(l.busyUntil) {
		l.busyUntil = now
	}
	l.busyUntil = l.busyUntil.Add(time.Duration(8*size) * time.Second / time.Duration(l.BitsPerSecond))
	return l.busyUntil
}

// waitUntil returns at t, or when the link is healed.
func (l *lane) waitUntil(t time.Time) {
	if d := time.Until(t); d > 0 {
		_ = sleep.For(l.ctx, d)
	}
}

// packet is a part of a connection's bytes on a lane.
type packet struct {
	data    []byte
	lane    *lane
	arrival time.Time
}

// flow is one direction of a relayed connection.
type flow struct {
	net *network
	// opened is the route of the connection. direction is that route or its reverse.
	opened, direction route
	src               io.Reader
	dst               io.Writer
	hangUp            func() // closes both ends
}

// copy copies from src to dst while the route is open. It reports whether it has reached
// the end of src. Otherwise dst or the network is closed.
func (f flow) copy() bool {
	buf := f.net.buffers.Get().(*[maxPacket]byte)
	defer f.net.buffers.Put(buf)
	for {
		size, err := f.src.Read(buf[:])
		if f.net.lane(f.direction).Link != (Link{}) {
			first := bytes.Clone(buf[:size]) // send may outlive this call
			f.src = io.MultiReader(bytes.NewReader(first), f.src)
			return f.copyPackets()
		}
		if !f.deliver(buf[:size]) {
			return false
		}
		if err != nil {
			return true
		}
	}
}

// copyPackets continues copy on a slow link, where many packets travel at once.
func (f flow) copyPackets() bool {
	packets := make(chan packet, window)
	stop := make(chan struct{})
	defer close(stop)
	if !f.net.start(func() { f.send(packets, stop) }) {
		return false
	}
	for p := range packets {
		p.lane.waitUntil(p.arrival)
		if !f.deliver(p.data) {
			return false
		}
	}
	return true
}

// send cuts src into packets. The end of src travels as an empty one.
func (f flow) send(packets chan<- packet, stop <-chan struct{}) {
	defer close(packets)
	buf := make([]byte, maxPacket)
	var data []byte
	var err error
	for len(data) > 0 || err == nil {
		if len(data) == 0 {
			var size int
			size, err = f.src.Read(buf)
			data = buf[:size]
		}
		p := f.net.lane(f.direction).transmit(data)
		data = data[len(p.data):]
		select {
		case packets <- p:
		case <-stop:
			return
		}
	}
}

// deliver writes data to dst once the route is open, and reports whether that succeeded.
func (f flow) deliver(data []byte) bool {
	if hole := f.net.hole(f.direction); hole != nil && len(data) > holeBytes {
		if sleep.For(hole, userTimeout) == nil {
			f.hangUp()
			return false
		}
	}
	err := f.net.await(f.net.ctx, f.opened)
	if err == nil && len(data) > 0 {
		_, err = f.dst.Write(data)
	}
	return err == nil
}
