package store

import (
	"strings"
	"unicode/utf8"
)

// Glob is a compiled pattern. It is immutable and safe for concurrent use.
//
// In a pattern, ? matches one character of a name, * matches any characters within
// a name, and ** matches any characters, including slashes. Both * and ** also
// match the empty string. All other characters match themselves.
type Glob struct {
	pattern string
	prefix  string // the pattern up to its first wildcard
	shape   shape  // of the rest of the pattern
	tail    *tail  // matches the rest, if shape is shapeAny
}

// shape classifies the pattern after the literal prefix. Most patterns need no
// automaton.
type shape uint8

const (
	shapeExact shape = iota // empty: the pattern is a path
	shapeName               // *
	shapeDeep               // **
	shapeAny
)

// CompileGlob compiles a pattern. If the pattern can't match any path, or exceeds
// MaxGlob or MaxGlobTail, it returns an *Error with Code BadGlob.
func CompileGlob(pattern string) (*Glob, error) {
	if reason := globProblem(pattern); reason != "" {
		return nil, &Error{Code: BadGlob, Path: pattern[:min(len(pattern), MaxGlob)], Msg: reason}
	}
	g := newGlob(pattern)
	if len(pattern)-len(g.prefix) > MaxGlobTail {
		return nil, &Error{Code: BadGlob, Path: pattern, Msg: "it is too long after its first wildcard"}
	}
	if g.shape == shapeAny {
		g.tail = newTail(pattern[len(g.prefix):])
	}
	return g, nil
}

// Below returns a glob that matches all files below dir. dir must be a well-formed
// path, but may have any length.
func Below(dir string) *Glob { return newGlob(nodeKey(dir) + "/**") }

// newGlob compiles a valid pattern, except for its automaton.
func newGlob(pattern string) *Glob {
	i := strings.IndexAny(pattern, "?*")
	if i < 0 {
		return &Glob{pattern: pattern, prefix: pattern}
	}
	g := &Glob{pattern: pattern, prefix: pattern[:i], shape: shapeAny}
	if strings.Trim(pattern[i:], "*") == "" {
		g.shape = shapeDeep
		if len(pattern)-i == 1 {
			g.shape = shapeName
		}
	}
	return g
}

// globProblem returns the reason why pattern can't match any path, or "" if it can.
// A pattern of up to MaxPath bytes never requires a path of more than MaxPath
// bytes, because the shortest text for a wildcard is no longer than the wildcard.
func globProblem(pattern string) string {
	switch {
	case pattern == "/":
		return ""
	case pattern == "" || pattern[0] != '/':
		return "it does not start with a slash"
	case len(pattern) > MaxGlob:
		return "it is too long"
	}
	for seg := range strings.SplitSeq(pattern[1:], "/") {
		if problem := segmentProblem(seg); problem != "" {
			return problem
		}
	}
	return ""
}

// segmentProblem returns the reason why seg can't match anything, or "". seg is the
// part of a pattern between two slashes.
func segmentProblem(seg string) string {
	for i := 0; i < len(seg); {
		if c := seg[i]; c == '*' || c == '?' {
			i++
			continue
		}
		n, problem := charProblem(seg, i)
		if problem != "" {
			return problem
		}
		i += n
	}
	if !strings.ContainsAny(seg, "?*") {
		return nameProblem(seg)
	}
	// ** can match the end of one name and the start of another, so only the text
	// between two ** must fit into a single name.
	for part := range strings.SplitSeq(seg, "**") {
		if len(part)-strings.Count(part, "*") > MaxName {
			return "it requires a name that is too long"
		}
	}
	return ""
}

// String returns the pattern.
func (g *Glob) String() string { return g.pattern }

// Exact reports whether the pattern has no wildcards, so that it matches only one
// path.
func (g *Glob) Exact() bool { return g.shape == shapeExact }

// Literal returns the deepest path such that every match is this path or lies below
// it. For an exact glob, it is the pattern.
func (g *Glob) Literal() string {
	if g.shape == shapeExact {
		return g.pattern
	}
	if i := strings.LastIndexByte(g.prefix, '/'); i > 0 {
		return g.prefix[:i]
	}
	return "/"
}

// Match reports whether the glob matches path, which must be well formed. For each
// byte of path, it takes one step per 64 bytes of the pattern's tail. It does not
// allocate.
func (g *Glob) Match(path string) bool {
	if g.shape == shapeExact {
		return path == g.pattern
	}
	if !strings.HasPrefix(path, g.prefix) {
		return false
	}
	rest := path[len(g.prefix):]
	if g.tail != nil && !strings.Contains(rest, g.tail.need) {
		return false // much faster than the automaton
	}
	matched, _ := g.run(rest)
	return matched
}

// reachesBelow reports whether the glob could match a path below dir.
func (g *Glob) reachesBelow(dir string) bool {
	if g.shape == shapeDeep && strings.HasPrefix(dir, g.prefix) {
		return true // without a copy of dir, which is most of the cost of a deep tree
	}
	return g.reaches(dir + "/")
}

// reaches reports whether the glob could match a path that starts with prefix.
func (g *Glob) reaches(prefix string) bool {
	if len(prefix) <= len(g.prefix) {
		return strings.HasPrefix(g.prefix, prefix)
	}
	if g.shape == shapeExact || !strings.HasPrefix(prefix, g.prefix) {
		return false
	}
	_, alive := g.run(prefix[len(g.prefix):])
	return alive
}

// run matches s against the pattern after the literal prefix. alive reports whether
// the pattern could match s with more text appended.
func (g *Glob) run(s string) (matched, alive bool) {
	switch g.shape {
	case shapeDeep:
		return true, true
	case shapeName:
		ok := strings.IndexByte(s, '/') < 0
		return ok, ok
	}
	return g.tail.run(s)
}

// tail matches the pattern after the literal prefix. It is a nondeterministic
// automaton with bits as states, as in Baeza-Yates and Gonnet, "A New Approach to
// Text Searching", 1992. It never backtracks, so no pattern is slow.
//
// The pattern consists of tokens, each a literal byte or a ?. There is a state for
// each number of tokens read. A state has loops, which are bytes that don't change
// it: the bytes that a star at this position can match and, after a ?, the
// remaining bytes of the character. Each byte of the path advances all active
// states at once.
type tail struct {
	words int    // in a set of states
	last  int    // the accepting state
	need  string // the longest literal text

	any      []uint64 // tokens that are a ?
	afterAny []uint64 // states after a ?
	star     []uint64 // states with a *
	deep     []uint64 // states with a **
	lits     []uint64 // sets of tokens, one for each class of bytes
	class    [256]uint8
}

// maxTailWords is the maximum number of words in a set of states.
const maxTailWords = MaxGlobTail/64 + 1

func newTail(pattern string) *tail {
	t := &tail{last: len(pattern) - strings.Count(pattern, "*")}
	t.words = t.last/64 + 1
	for lit := range strings.FieldsFuncSeq(pattern, func(c rune) bool { return c == '*' || c == '?' }) {
		if len(lit) > len(t.need) {
			t.need = lit
		}
	}
	sets := make([]uint64, 4*t.words)
	cut := func() []uint64 {
		s := sets[:t.words:t.words]
		sets = sets[t.words:]
		return s
	}
	t.any, t.afterAny, t.star, t.deep = cut(), cut(), cut(), cut()
	t.lits = make([]uint64, t.words) // class 0: bytes that are not in the pattern
	state := 0
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; c {
		case '*':
			if i+1 < len(pattern) && pattern[i+1] == '*' {
				setBit(t.deep, state)
				for i+1 < len(pattern) && pattern[i+1] == '*' {
					i++
				}
			} else {
				setBit(t.star, state)
			}
		case '?':
			setBit(t.any, state)
			state++
			setBit(t.afterAny, state)
		default:
			if t.class[c] == 0 {
				t.class[c] = uint8(len(t.lits) / t.words)
				t.lits = append(t.lits, make([]uint64, t.words)...)
			}
			setBit(t.lits[int(t.class[c])*t.words:], state)
			state++
		}
	}
	return t
}

func setBit(set []uint64, i int) { set[i/64] |= 1 << (i % 64) }

// run implements Glob.run for shapeAny.
func (t *tail) run(s string) (matched, alive bool) {
	var buf [maxTailWords]uint64
	states := buf[:t.words]
	states[0] = 1
	for i := 0; i < len(s); i++ {
		if !t.read(states, s[i]) {
			return false, false
		}
	}
	return states[t.last/64]>>(t.last%64)&1 != 0, true
}

// read advances states by the byte c, and reports whether any remain active. states
// has t.words words.
func (t *tail) read(states []uint64, c byte) bool {
	lits := t.lits[int(t.class[c])*t.words:]
	var carry, some uint64
	for w, now := range states {
		step, loop := lits[w], t.deep[w]
		switch {
		case c == '/':
		case utf8.RuneStart(c):
			step |= t.any[w]
			loop |= t.star[w]
		default:
			loop |= t.star[w] | t.afterAny[w]
		}
		moved := now & step
		states[w] = moved<<1 | carry | now&loop
		carry = moved >> 63
		some |= states[w]
	}
	return some != 0
}

// Covers reports whether g matches every path that p matches. It never returns true
// if g misses one of them. It may return false although g matches them all: "/?*"
// matches the same paths as "/*?", but Covers does not detect it.
//
// The automaton of g reads the pattern of p instead of a path. After each part of
// p, it keeps only the states that are active for every text that the wildcards of
// p can match.
func (g *Glob) Covers(p *Glob) bool {
	rest, ok := strings.CutPrefix(p.pattern, g.prefix)
	switch {
	case !ok:
		return false
	case g.shape == shapeExact:
		return rest == ""
	case g.shape == shapeDeep:
		return true
	case g.shape == shapeName:
		return !strings.Contains(rest, "/") && !strings.Contains(rest, "**")
	}
	return g.tail.covers(rest)
}

// covers implements Covers for the pattern after the literal prefix.
func (t *tail) covers(pattern string) bool {
	states := make([]uint64, t.words)
	states[0] = 1
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '*' && i+1 < len(pattern) && pattern[i+1] == '*':
			for i+1 < len(pattern) && pattern[i+1] == '*' {
				i++
			}
			keep(states, t.deep, nil)
		case c == '*':
			keep(states, t.deep, t.star)
		case c == '?':
			t.readAny(states)
		default:
			t.read(states, c)
		}
	}
	return states[t.last/64]>>(t.last%64)&1 != 0
}

// keep removes the states that are neither in a nor in b, which are sets of states
// with a loop. The remaining states stay active however long the matched text is.
func keep(states, a, b []uint64) {
	for w := range states {
		loops := a[w]
		if b != nil {
			loops |= b[w]
		}
		states[w] &= loops
	}
}

// readAny reads one unknown character of a name.
func (t *tail) readAny(states []uint64) {
	var carry uint64
	for w, now := range states {
		moved := now & t.any[w]
		states[w] = moved<<1 | carry | now&(t.deep[w]|t.star[w])
		carry = moved >> 63
	}
}
