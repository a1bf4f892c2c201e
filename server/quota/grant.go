package quota

import "sync/atomic"

// Grant is memory that several messages share, possibly of different calls. It counts once,
// until its last holder has released it. A nil Grant stands for memory that is too small to
// count. Its methods are safe for concurrent use.
type Grant struct {
	budget  *budget
	bytes   atomic.Int64
	holders atomic.Int64
	onFree  func()
}

// ToGrant moves the bytes of r to a Grant, which the caller holds. It returns nil if r has none.
// onFree, if not nil, is called when the Grant has no more holders.
func (r *Reservation) ToGrant(onFree func()) *Grant {
	if r == nil || r.bytes == 0 {
		return nil
	}
	g := &Grant{budget: r.budget, onFree: onFree}
	g.bytes.Store(int64(r.bytes))
	g.holders.Store(1)
	r.bytes = 0
	return g
}

// Retain adds a holder. It returns false if the last holder has already released g.
func (g *Grant) Retain() bool {
	if g == nil {
		return true
	}
	for {
		n := g.holders.Load()
		if n == 0 {
			return false
		}
		if g.holders.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Shrink returns the bytes of g beyond n. Only its creator may call it, while it holds g.
func (g *Grant) Shrink(n int) {
	if g == nil {
		return
	}
	if old := int(g.bytes.Load()); n < old {
		g.bytes.Store(int64(n))
		g.budget.lower(old, n)
	}
}

// Release removes a holder.
func (g *Grant) Release() {
	if g == nil || g.holders.Add(-1) > 0 {
		return
	}
	g.Shrink(0)
	if g.onFree != nil {
		g.onFree()
	}
}

// UseGrant empties r, and makes g cover its next message. r takes the caller's place as a holder.
func (r *Reservation) UseGrant(g *Grant) {
	if r == nil {
		g.Release()
		return
	}
	r.Release()
	r.grant = g
}
