package store

import "strings"

// walker visits nodes in byte order of their paths.
//
// Children are ordered by name. But the paths below a directory x come after x-y,
// because "-" is less than "/". So the walker defers a directory until it has
// visited all siblings whose names start with the directory's name, followed by a
// character less than the slash. Deferred directories form a stack. Each name on it
// starts with the name that was pushed before it.
type walker struct {
	nodes map[string]*node
	// latest is set if only entries at the latest rev matter.
	latest bool
	// from is the path to start from. The walker may skip lower paths.
	from string
	// stop, if not nil, reports whether to skip path and all later paths in the
	// same directory.
	stop func(path string) bool
	// enter reports whether to visit the nodes below n, which has a dir.
	enter func(n *node) bool
	// visit is called for every node. If it returns false, the walk ends.
	visit func(n *node) bool
}

// walk visits the nodes below d. It returns false if visit did.
func (w *walker) walk(d *node) bool {
	cur, deferred := w.seek(d)
	for n := cur.next(); n != nil; n = cur.next() {
		if w.stop != nil && w.stop(n.path) {
			break
		}
		for len(deferred) > 0 && !precedes(n, deferred[len(deferred)-1]) {
			if !w.walkTop(&deferred) {
				return false
			}
		}
		if !w.visit(n) {
			return false
		}
		if n.dir != nil && w.enter(n) {
			deferred = append(deferred, n)
		}
	}
	for len(deferred) > 0 {
		if !w.walkTop(&deferred) {
			return false
		}
	}
	return true
}

// walkTop removes the top directory from the stack and walks it.
func (w *walker) walkTop(deferred *[]*node) bool {
	last := len(*deferred) - 1
	d := (*deferred)[last]
	*deferred = (*deferred)[:last]
	return w.walk(d)
}

// precedes reports whether the path of n comes before the paths below d. The name
// of n comes after the name of d.
func precedes(n, d *node) bool {
	return len(n.path) > len(d.path) && n.path[len(d.path)] < '/' && strings.HasPrefix(n.path, d.path)
}

// seek returns a listing at the first child of d that from does not exclude, and the
// directories that are deferred at this point.
func (w *walker) seek(d *node) (listing, []*node) {
	at := len(d.path) + 1
	if len(w.from) < at || w.from[:at-1] != d.path || w.from[at-1] != '/' {
		return d.dir.seek("", w.latest), nil
	}
	name := w.from[at:]
	if i := strings.IndexByte(name, '/'); i >= 0 {
		name = name[:i]
	}
	var deferred []*node
	for i := 1; i < len(name); i++ {
		if name[i] < '/' {
			if n := w.nodes[w.from[:at+i]]; n != nil && n.dir != nil && w.enter(n) {
				deferred = append(deferred, n)
			}
		}
	}
	return d.dir.seek(name, w.latest), deferred
}
