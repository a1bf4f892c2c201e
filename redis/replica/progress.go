package replica

import (
	"bytes"
	"sync"
)

// ping is the command that an idle master sends to its replicas.
const ping = "*1\r\n$4\r\nPING\r\n"

// streamProgress follows a replication stream without parsing it. It is safe for concurrent use.
type streamProgress struct {
	mu       sync.Mutex // guards the fields below
	replid   string     // "" if the position in the stream is unknown
	received int64
	written  int64
}

func (p *streamProgress) start(replid string, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replid = replid
	p.received = offset
	p.written = offset
}

// add is called with each part of the stream.
//
// Both possible mistakes are safe. A ping that arrives in two parts counts as a write. If a
// value ends like a ping, written is inside its command, and a replica that has reached
// that offset has the whole command.
func (p *streamProgress) add(part []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(trimIdle(part)); n > 0 {
		p.written = p.received + int64(n)
	}
	p.received += int64(len(part))
}

// trimIdle removes pings and requests for acknowledgements from the end of part.
func trimIdle(part []byte) []byte {
	for {
		before := len(part)
		for _, command := range []string{ping, getAck} {
			if n := len(part) - len(command); n >= 0 && bytes.EqualFold(part[n:], []byte(command)) {
				part = part[:n]
			}
		}
		if len(part) == before {
			return part
		}
	}
}

// Progress returns the offset up to which the gate has received the history replid, and
// the offset after which that part has no writes. Both are zero if they are unknown.
func (g *Gate) Progress(replid string) (received, written int64) {
	p := &g.stream
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.replid == "" || p.replid != replid {
		return 0, 0
	}
	return p.received, p.written
}
