package testbed

import (
	"fmt"
	"math/rand"
	"net"
	"net/netip"
	"strconv"

	"github.com/doozer-store/doozer/internal/sys/freeport"
)

// The ports are below the range that systems use for outgoing connections.
// Otherwise such a connection could take the port of a stopped node. Each harness
// reserves a block of ports by listening on the first one. This works across
// processes.
const (
	firstPort = 12000
	lastPort  = 32000
	portBlock = 80
)

// Ports returns each free port of its block once.
type Ports struct {
	reservation net.Listener // listens on the first port of the block
	next        int
	end         int
}

// NewPorts reserves a free block. The search starts at a random block.
func NewPorts() (*Ports, error) {
	const blocks = (lastPort - firstPort) / portBlock
	at := rand.Intn(blocks)
	for i := range blocks {
		first := firstPort + (at+i)%blocks*portBlock
		if reservation, err := net.Listen("tcp", local(first)); err == nil {
			return &Ports{reservation: reservation, next: first + 1, end: first + portBlock}, nil
		}
	}
	return nil, fmt.Errorf("no free ports from %d to %d", firstPort, lastPort)
}

func local(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// FreeAddr returns a loopback address without a listener. It never returns the same
// address twice.
func (p *Ports) FreeAddr() (string, error) {
	for ; p.next < p.end; p.next++ {
		addr := local(p.next)
		if freeport.Check(netip.MustParseAddrPort(addr)) == nil {
			p.next++
			return addr, nil
		}
	}
	return "", fmt.Errorf("no free ports left below %d", p.end)
}

// Close releases the block.
func (p *Ports) Close() { p.reservation.Close() }
