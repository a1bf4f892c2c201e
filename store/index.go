package store

import (
	"iter"
	"math"
	"slices"
	"strings"
)

// Index maps globs to values, such as watches, and finds the values whose globs match a path. It is
// not a part of the store's state. The zero Index is empty. The owner must provide locking: calls
// to Match may run concurrently, but not with any other method.
//
// An Index is a trie of the globs' segments, which are the parts between slashes.
// Match tries a segment with wildcards only if the name starts with its literal
// prefix. The trie contains a glob only up to the first segment with a **. If the
// last segment of such a glob has no wildcards, Match tries the glob only for paths
// with that last name. The cost of Match is the depth of the path plus the number
// of globs that it tries. IndexCost bounds that number. Add and Remove take time
// proportional to the length of the glob, however many globs there are.
type Index[T comparable] struct {
	root indexNode[T]
	n    int
}

// indexNode represents a sequence of segments, starting at the root.
type indexNode[T comparable] struct {
	values values[T]                // of globs that end here
	lits   map[string]*indexNode[T] // next segments without wildcards
	wild   edges[T]                 // next segments with * or ?
	deep   edges[T]                 // globs whose next segment has a **
}

// edge is the glob of a next segment with wildcards or, if the segment has a **, the
// whole glob.
type edge[T comparable] struct {
	glob *Glob
	at   int // index in its bucket
	next indexNode[T]
}

// IndexCost returns the cost of having g in an Index. One unit stands for about 100 ns that Match
// spends on a path of 100 bytes that g doesn't match, or for about 10 KiB of memory.
//
// The cost is 0 for a short glob that Match finds by literal text, such as /a/b, /a/*, /a/*/b,
// /a/b*, /a/** and /a/**/b.
func IndexCost(g *Glob) int {
	cost := strings.Count(g.pattern, "/") / 16
	for rest := g.pattern; rest != ""; {
		seg, after := cutSegment(rest)
		lit, wild := segmentPrefix(seg)
		deep := strings.Contains(seg, "**")
		tried := rest[1+len(lit):]
		if !deep {
			tried = seg[len(lit):]
		}
		if wild && tried != "*" && tried != "**" && tried != "**/"+lastLiteral(g.pattern) {
			cost += 1 + len(tried)/64
		}
		if deep {
			break
		}
		rest = after
	}
	return cost
}

// IndexSize returns about the most bytes that g needs, compiled and in an Index.
func IndexSize(g *Glob) int {
	const (
		literalBytes  = 450  // a node, and the map of its parent
		wildcardBytes = 1500 // the same for an edge, with its own glob
	)
	size := 2 * len(g.pattern)
	if g.tail != nil {
		size += 2 * 8 * len(g.tail.lits)
	}
	for rest := g.pattern; rest != ""; {
		var seg string
		seg, rest = cutSegment(rest)
		if _, wild := segmentPrefix(seg); wild {
			size += wildcardBytes
		} else {
			size += literalBytes
		}
	}
	return size
}

// Len returns the number of pairs of a glob and a value.
func (x *Index[T]) Len() int { return x.n }

// Add adds the pair of g and v, unless it is already present.
func (x *Index[T]) Add(g *Glob, v T) {
	n := &x.root
	rest := g.pattern
	for rest != "" {
		seg, after := cutSegment(rest)
		lit, wild := segmentPrefix(seg)
		switch {
		case !wild:
			if n.lits == nil {
				n.lits = make(map[string]*indexNode[T])
			}
			next := n.lits[seg]
			if next == nil {
				next = new(indexNode[T])
				n.lits[strings.Clone(seg)] = next
			}
			n = next
		case strings.Contains(seg, "**"):
			e := n.deep.by[g.pattern]
			if e == nil {
				e = &edge[T]{glob: g}
				n.deep.add(g.pattern, bucket{lit, lastLiteral(g.pattern)}, e)
			}
			x.n += e.next.values.add(v)
			return
		default:
			e := n.wild.by[seg]
			if e == nil {
				e = &edge[T]{glob: segmentGlob(seg)}
				n.wild.add(e.glob.pattern[1:], bucket{prefix: lit}, e)
			}
			n = &e.next
		}
		rest = after
	}
	x.n += n.values.add(v)
}

// Remove removes the pair of g and v, if it is present.
func (x *Index[T]) Remove(g *Glob, v T) {
	x.n -= x.root.remove(g.pattern, 0, v)
}

// remove removes v from pattern and returns the number of removed pairs. The
// segments after n start at pattern[at:].
func (n *indexNode[T]) remove(pattern string, at int, v T) int {
	if at == len(pattern) {
		return n.values.remove(v)
	}
	seg, after := cutSegment(pattern[at:])
	next := len(pattern) - len(after)
	lit, wild := segmentPrefix(seg)
	switch {
	case !wild:
		child := n.lits[seg]
		if child == nil {
			return 0
		}
		removed := child.remove(pattern, next, v)
		if child.empty() {
			delete(n.lits, seg)
		}
		return removed
	case strings.Contains(seg, "**"):
		e := n.deep.by[pattern]
		if e == nil {
			return 0
		}
		removed := e.next.values.remove(v)
		if e.next.empty() {
			n.deep.remove(pattern, bucket{lit, lastLiteral(pattern)})
		}
		return removed
	}
	e := n.wild.by[seg]
	if e == nil {
		return 0
	}
	removed := e.next.remove(pattern, next, v)
	if e.next.empty() {
		n.wild.remove(seg, bucket{prefix: lit})
	}
	return removed
}

func (n *indexNode[T]) empty() bool {
	return len(n.values.list) == 0 && len(n.lits) == 0 && len(n.wild.by) == 0 && len(n.deep.by) == 0
}

// Match calls fn with the values of all globs that match path. If several globs
// with the same value match, it calls fn once for each. The order depends only on
// previous calls to Add and Remove.
func (x *Index[T]) Match(path string, fn func(v T)) { x.MatchWithin(path, math.MaxInt, fn) }

// MatchWithin is like Match, but gives up after the given number of visits, as in Scan. It
// returns the remaining visits. If none remain, it may have missed values.
func (x *Index[T]) MatchWithin(path string, visits int, fn func(v T)) (left int) {
	x.root.match(path, 0, &visits, fn)
	return visits
}

// match calls fn for all globs whose remaining segments match path[at:], which is
// empty or starts with a slash. It subtracts its visits from left.
func (n *indexNode[T]) match(path string, at int, left *int, fn func(v T)) {
	*left--
	if *left <= 0 {
		return
	}
	if at == len(path) {
		n.values.each(fn)
		return
	}
	end := len(path)
	if i := strings.IndexByte(path[at+1:], '/'); i >= 0 {
		end = at + 1 + i
	}
	name := path[at+1 : end]
	for e := range n.deep.candidates(name, path[strings.LastIndexByte(path, '/')+1:]) {
		if e.match(path, left) {
			e.next.values.each(fn)
		}
	}
	if next := n.lits[name]; next != nil {
		next.match(path, end, left, fn)
	}
	for e := range n.wild.candidates(name, "") {
		if e.match(path[at:end], left) {
			e.next.match(path, end, left, fn)
		}
	}
}

// match reports whether the edge matches text, unless the remaining visits are too few.
func (e *edge[T]) match(text string, left *int) bool {
	*left -= e.glob.visitCost(text)
	return *left > 0 && e.glob.Match(text)
}

// cutSegment splits rest, which starts with a slash, into its first segment and the
// remainder.
func cutSegment(rest string) (seg, after string) {
	if i := strings.IndexByte(rest[1:], '/'); i >= 0 {
		return rest[1 : 1+i], rest[1+i:]
	}
	return rest[1:], ""
}

// segmentPrefix returns the part of seg before its first wildcard, and whether seg
// has a wildcard.
func segmentPrefix(seg string) (lit string, wild bool) {
	if i := strings.IndexAny(seg, "?*"); i >= 0 {
		return seg[:i], true
	}
	return seg, false
}

// segmentGlob compiles one segment of a valid glob as a glob for a single name.
func segmentGlob(seg string) *Glob {
	g := newGlob("/" + seg)
	if g.shape == shapeAny {
		g.tail = newTail(g.pattern[len(g.prefix):])
	}
	return g
}

// lastLiteral returns the last segment of pattern, or "" if it has wildcards.
func lastLiteral(pattern string) string {
	last := pattern[strings.LastIndexByte(pattern, '/')+1:]
	if strings.ContainsAny(last, "?*") {
		return ""
	}
	return last
}

// bucket is the literal text that a path needs for a match: the prefix of the
// current name and, unless last is empty, the last name of the path.
type bucket struct{ prefix, last string }

// edges contains edges by their text, which is a segment or a whole pattern. It also
// groups them by the literal text that a path needs to match them.
type edges[T comparable] struct {
	by      map[string]*edge[T]
	buckets map[bucket][]*edge[T]
	lens    []prefixLen // the prefix lengths in use, ascending
}

type prefixLen struct{ len, n int }

// add adds e, whose text must not be present yet.
func (p *edges[T]) add(text string, b bucket, e *edge[T]) {
	if p.by == nil {
		p.by = make(map[string]*edge[T])
		p.buckets = make(map[bucket][]*edge[T])
	}
	e.at = len(p.buckets[b])
	p.by[text] = e
	p.buckets[b] = append(p.buckets[b], e)
	i, ok := p.lenIndex(len(b.prefix))
	if !ok {
		p.lens = slices.Insert(p.lens, i, prefixLen{len: len(b.prefix)})
	}
	p.lens[i].n++
}

// remove removes the edge with text, which must be present in b.
func (p *edges[T]) remove(text string, b bucket) {
	e := p.by[text]
	list := p.buckets[b]
	delete(p.by, text)
	last := len(list) - 1
	list[e.at], list[last].at = list[last], e.at
	list[last] = nil
	p.buckets[b] = list[:last]
	if last == 0 {
		delete(p.buckets, b)
	}
	i, _ := p.lenIndex(len(b.prefix))
	p.lens[i].n--
	if p.lens[i].n == 0 {
		p.lens = slices.Delete(p.lens, i, i+1)
	}
}

func (p *edges[T]) lenIndex(n int) (int, bool) {
	return slices.BinarySearchFunc(p.lens, n, func(l prefixLen, n int) int { return l.len - n })
}

// candidates returns the edges that could match a path with the given current and
// last name.
func (p *edges[T]) candidates(name, last string) iter.Seq[*edge[T]] {
	return func(yield func(*edge[T]) bool) {
		for _, l := range p.lens {
			if l.len > len(name) {
				return
			}
			for _, e := range p.buckets[bucket{prefix: name[:l.len]}] {
				if !yield(e) {
					return
				}
			}
			if last == "" {
				continue
			}
			for _, e := range p.buckets[bucket{name[:l.len], last}] {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// values is a set. Its order depends only on previous calls to add and remove. All
// operations take constant time, even if many watches have the same glob.
type values[T comparable] struct {
	list    []T
	indexes map[T]int // indexes into list
}

func (s *values[T]) add(v T) int {
	if _, ok := s.indexes[v]; ok {
		return 0
	}
	if s.indexes == nil {
		s.indexes = make(map[T]int)
	}
	s.indexes[v] = len(s.list)
	s.list = append(s.list, v)
	return 1
}

func (s *values[T]) remove(v T) int {
	i, ok := s.indexes[v]
	if !ok {
		return 0
	}
	last := len(s.list) - 1
	s.list[i] = s.list[last]
	s.indexes[s.list[i]] = i
	clear(s.list[last:])
	s.list = s.list[:last]
	delete(s.indexes, v)
	return 1
}

func (s *values[T]) each(fn func(v T)) {
	for _, v := range s.list {
		fn(v)
	}
}
