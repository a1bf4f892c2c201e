package keys

import (
	"crypto/x509"
	"net"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
)

// Renewer makes the connections of a client that outlives its key. A connection
// keeps the key with which it began. When a node denies a request, the client calls
// Renew, which closes the connections with an outdated key.
//
// Reloads and Renew can be called on a nil Renewer, for a client without a key.
type Renewer struct {
	k *Keys
	// reloads counts the calls of Renew that found a changed file. It is written
	// with mu held.
	reloads atomic.Uint64

	mu      sync.Mutex
	renewed *File // at the last Renew; no open connection is older
	trusted *File // the last one that accepted a node
	conns   map[*keyedConn]struct{}
}

// NewRenewer returns a Renewer for k, or nil if k is nil.
func NewRenewer(k *Keys) *Renewer {
	if k == nil {
		return nil
	}
	f := k.File()
	return &Renewer{k: k, renewed: f, trusted: f, conns: map[*keyedConn]struct{}{}}
}

// Dial is like Keys.Dial, for connections that Renew can close. If the file does not
// accept a node, the connection uses the last file that accepted one. So a file of
// another cluster does no harm.
func (r *Renewer) Dial() credentials.TransportCredentials {
	return dialer{TransportCredentials: credentials.NewTLS(nil), k: r.k, check: (*File).isCluster, renewer: r}
}

// Reloads returns the argument for Renew. Call it before sending a request.
func (r *Renewer) Reloads() uint64 {
	if r == nil {
		return 0
	}
	return r.reloads.Load()
}

// Renew reads the file at once if it has changed, and closes the connections that
// began before the change. seen is the result of Reloads before a request. Renew reports
// whether that request may have used an outdated key, and so deserves another attempt.
func (r *Renewer) Renew(seen uint64) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.k.mu.Lock()
	r.k.refresh()
	r.k.mu.Unlock()
	if f := r.k.current.Load(); f != r.renewed {
		r.renewed = f
		for c := range r.conns {
			if c.file != f {
				_ = c.Conn.Close() // gRPC notices it, and closes c
			}
		}
		r.reloads.Add(1)
	}
	return r.reloads.Load() != seen
}

// track returns raw as a connection that Renew can close, and the file for its
// handshake.
func (r *Renewer) track(raw net.Conn) (net.Conn, *File) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &keyedConn{Conn: raw, r: r, file: r.k.File()}
	r.conns[c] = struct{}{}
	return c, c.file
}

// choose returns f if it accepts the node at host, and otherwise the last file that
// accepted a node. If that fails too, choose returns the error of f.
func (r *Renewer) choose(f *File, chain []*x509.Certificate, host string) (*File, error) {
	err := f.isCluster(chain, host)
	r.mu.Lock()
	if err == nil {
		r.trusted = f
	}
	trusted := r.trusted
	r.mu.Unlock()
	if trusted != f && trusted.isCluster(chain, host) == nil {
		return trusted, nil
	}
	return f, err
}

// keyedConn is a connection that began when file was the content of the key file.
type keyedConn struct {
	net.Conn
	r    *Renewer
	file *File
}

// Close implements net.Conn.
func (c *keyedConn) Close() error {
	c.r.mu.Lock()
	delete(c.r.conns, c)
	c.r.mu.Unlock()
	return c.Conn.Close()
}
