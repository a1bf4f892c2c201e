package matrix

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

// serving: a node that is slow, or reaches the leader only through others, completes
// writes for a client that can use no other node.
func serving(p promise) func() {
	clients := map[*doozertest.Node]*client.Client{}
	write := func(n *doozertest.Node) {
		ctx, cancel := context.WithTimeout(p.ctx, outage)
		defer cancel()
		if _, err := clients[n].Set(ctx, "/served", nil); err != nil {
			p.broken("a write at %s: %v", n.Name(), err)
		}
	}
	for _, n := range p.c.Nodes() {
		clients[n] = p.openAs(p.c.KeyFile(), true, n)
		write(n)
	}
	return func() {
		if !p.fault.serves {
			return
		}
		for _, n := range p.faulty {
			write(n)
		}
	}
}

// term returns the highest term of all nodes.
func (w *world) term() uint64 {
	nodes, err := w.db.Status(w.ctx)
	w.must(err)
	var term uint64
	for _, n := range nodes {
		term = max(term, n.Term)
	}
	return term
}

// writeLarge writes a value of 1 MiB, and reads it. A full store must reject it.
func writeLarge(p promise) {
	ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
	defer cancel()
	value := bytes.Repeat([]byte("1MiB"), 1<<18)
	_, err := p.db.Set(ctx, "/large", value)
	if p.aged && errors.Is(err, client.ErrTooLarge) {
		return
	}
	if err != nil {
		p.broken("%v", err)
		return
	}
	f, err := p.db.Get(ctx, "/large")
	if err != nil || !bytes.Equal(f.Value, value) {
		p.broken("a read returns %d bytes, want the %d that were written: %v", len(f.Value), len(value), err)
	}
}
