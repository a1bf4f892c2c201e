package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
)

// A diary is a Store that notes when it has heard of which rev. A file whose rev is at most R was
// written before anyone heard of R. So one read of a session's file shows for how long the session
// has been silent, even if no client has watched it.
//
// For example, this program's heartbeat gets rev 700 at 10 s. At 26 s it first reads another
// session, which has rev 690. That has sent no heartbeat for 16 s, so a TTL of 15 s is over.
//
// This holds only while revs rise. They go back if all nodes return to disk images, and may have
// passed the noted ones again by the next response. But the client's node must stop for that, so
// the notes are valid until the client's next failover.
type diary struct {
	Store

	mu    sync.Mutex // guards the fields below
	notes []note     // oldest first
	era   uint64     // the client's number of failovers when the notes were made
}

// A note says that rev was in the past at a time. pause is the longest time without a response
// since the previous note.
type note struct {
	at    time.Time
	rev   int64
	pause time.Duration
}

// Get reads a file, and notes the store's rev. A read with options may not need a majority, so it
// is not noted: it would hide an outage.
func (d *diary) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	if len(opts) > 0 {
		return d.Store.Get(ctx, path, opts...)
	}
	era := d.failovers()
	var rev int64
	f, err := d.Store.Get(ctx, path, client.Served(func(h client.Header) { rev = h.Rev }))
	if err == nil {
		d.add(era, rev)
	}
	return f, err
}

// Txn executes t, and notes its rev.
func (d *diary) Txn(ctx context.Context, t client.Txn) (int64, error) {
	era := d.failovers()
	rev, err := d.Store.Txn(ctx, t)
	if err == nil {
		d.add(era, rev)
	}
	return rev, err
}

func (d *diary) failovers() uint64 {
	if st, ok := d.Store.(failoverCounter); ok {
		return st.Failovers()
	}
	return 0
}

// add notes the response to a request that was sent in the given era. It merges notes whose
// distance is within a sixteenth of their age, so that a few hundred cover a year. The later one
// remains, which can only delay an expiry.
func (d *diary) add(era uint64, rev int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if era != d.era {
		d.era = era
		d.notes = nil
	}
	next := note{at: time.Now(), rev: rev}
	if n := len(d.notes); n > 0 {
		next.rev = max(rev, d.notes[n-1].rev) // responses may overtake each other
		next.pause = next.at.Sub(d.notes[n-1].at)
	}
	all := append(d.notes, next)
	d.notes = all[:0]
	for _, e := range all {
		precision := next.at.Sub(e.at)/16 + 10*time.Millisecond
		if n := len(d.notes); n >= 2 && e.at.Sub(d.notes[n-2].at) <= precision {
			e.pause = max(e.pause, d.notes[n-1].pause)
			d.notes = d.notes[:n-1]
		}
		d.notes = append(d.notes, e)
	}
}

// since returns the earliest time at which rev was in the past, and after which no two responses
// were more than gap apart. The caller has just read a file with rev through d.
func (d *diary) since(rev int64, gap time.Duration) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	earliest := time.Now()
	if d.era != d.failovers() {
		return earliest
	}
	for _, e := range slices.Backward(d.notes) {
		if e.rev < rev {
			break
		}
		earliest = e.at
		if e.pause > gap {
			break
		}
	}
	return earliest
}
