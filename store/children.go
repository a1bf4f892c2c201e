package store

import (
	"slices"
	"sort"
)

// maxChunk is the maximum number of nodes in a chunk of children. An insertion
// moves at most one chunk of pointers. If it splits a full chunk, it also moves one
// pointer per chunk.
const maxChunk = 512

// children holds the nodes below a directory, ordered by name. It includes entries
// that exist only in the history. The nodes are in sorted, non-empty chunks: a
// small directory needs one short slice, and a large directory needs little more
// than a pointer per entry.
type children struct {
	chunks [][]*node
	n      int // nodes in all chunks
}

func (c *children) empty() bool { return len(c.chunks) == 0 }

// cursor iterates over children in order. Any change to the children invalidates
// it.
type cursor struct {
	chunks [][]*node
	i      int // in chunks[0]
}

// next returns the next node, or nil at the end.
func (c *cursor) next() *node {
	if len(c.chunks) == 0 {
		return nil
	}
	n := c.chunks[0][c.i]
	c.i++
	if c.i == len(c.chunks[0]) {
		c.chunks, c.i = c.chunks[1:], 0
	}
	return n
}

// seek returns a cursor at the first node whose name is not less than name.
func (c *children) seek(name string) cursor {
	k, i := c.search(name)
	if k == len(c.chunks) {
		return cursor{}
	}
	return cursor{chunks: c.chunks[k:], i: i}
}

// search returns the position of the first node whose name is not less than name:
// its chunk, and its index in the chunk. If there is no such node, chunk is
// len(c.chunks).
func (c *children) search(name string) (chunk, i int) {
	chunk = sort.Search(len(c.chunks), func(k int) bool {
		last := c.chunks[k]
		return last[len(last)-1].name() >= name
	})
	if chunk < len(c.chunks) {
		nodes := c.chunks[chunk]
		i = sort.Search(len(nodes), func(i int) bool { return nodes[i].name() >= name })
	}
	return chunk, i
}

// countPrefix returns the number of nodes whose names begin with prefix. It takes a step for
// each of their chunks.
func (c *children) countPrefix(prefix string) int {
	first, i := c.search(prefix)
	last, j := c.search(prefix + "\xff") // no name has this byte
	n := j - i
	for _, chunk := range c.chunks[first:last] {
		n += len(chunk)
	}
	return n
}

// insert adds n. No other child may have the same name.
func (c *children) insert(n *node) {
	c.n++
	k, i := c.search(n.name())
	if k == len(c.chunks) {
		if k == 0 || len(c.chunks[k-1]) == maxChunk {
			c.chunks = append(c.chunks, []*node{n})
			return
		}
		k--
		i = len(c.chunks[k])
	}
	if len(c.chunks[k]) == maxChunk {
		half := c.chunks[k][maxChunk/2:]
		right := append(make([]*node, 0, maxChunk), half...)
		clear(half)
		c.chunks[k] = c.chunks[k][:maxChunk/2]
		c.chunks = slices.Insert(c.chunks, k+1, right)
		if i > maxChunk/2 {
			k, i = k+1, i-maxChunk/2
		}
	}
	c.chunks[k] = slices.Insert(c.chunks[k], i, n)
}

// remove removes n, which must be present.
func (c *children) remove(n *node) {
	c.n--
	k, i := c.search(n.name())
	c.chunks[k] = slices.Delete(c.chunks[k], i, i+1)
	if len(c.chunks[k]) == 0 {
		c.chunks = slices.Delete(c.chunks, k, k+1)
		if len(c.chunks) == 0 {
			c.chunks = nil
		}
		return
	}
	if k > 0 && len(c.chunks[k-1])+len(c.chunks[k]) <= maxChunk/2 {
		c.chunks[k-1] = append(c.chunks[k-1], c.chunks[k]...)
		c.chunks = slices.Delete(c.chunks, k, k+1)
	}
}

// The children of a directory include deleted entries until the history no longer
// needs them. If files are created and deleted all the time, like the queue
// positions of a lock, most children are deleted entries. Every List would visit
// them all. Such a directory keeps a separate list of the entries that exist, until
// most of the deleted ones have left the history.

const (
	// minPast is the number of deleted entries that is always cheap to visit.
	minPast = 64
	// mostPast is the number of deleted entries per existing entry above which a
	// separate list pays off.
	mostPast = 2
)

// candidates returns the children that a read must visit. A read of the latest rev
// needs only existing entries, so it uses the separate list if there is one.
func (d *directory) candidates(latest bool) *children {
	if latest && d.present != nil {
		return d.present
	}
	return &d.children
}

// updatePresent updates the separate list after child appeared (delta > 0) or
// disappeared.
func (d *directory) updatePresent(child *node, delta int64) {
	past := int64(d.children.n) - d.entries
	switch {
	case d.present != nil && delta > 0:
		d.present.insert(child)
	case d.present != nil:
		d.present.remove(child)
	case past > minPast && past > mostPast*d.entries:
		d.present = new(children)
		for cur := d.children.seek(""); ; {
			n := cur.next()
			if n == nil {
				break
			}
			// The newest version of child may not have been replaced yet, so use
			// delta for it.
			if n == child && delta > 0 || n != child && (n.file() != nil || n.isDir()) {
				d.present.insert(n)
			}
		}
		return
	}
	d.maybeDropPresent()
}

// maybeDropPresent drops the separate list if few deleted entries remain.
func (d *directory) maybeDropPresent() {
	if past := int64(d.children.n) - d.entries; past <= minPast/2 || past <= d.entries/mostPast {
		d.present = nil
	}
}
