package store

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// twin is a simple implementation of the store. It keeps a copy of all files for
// every rev, and all events.
type twin struct {
	config  Config
	time    int64
	oldest  int64
	thinned int64               // Store.complete
	trees   []map[string]*Event // by rev
	events  []*Event
	clients []*twinClient // ordered by last use
	nextID  uint64

	// Level 3: the horizons of the names with aged changes, and the last aged rev. horizons
	// is nil below that level.
	horizons map[string]int64
	aged     int64
}

type twinClient struct {
	id, floor uint64
	used      int64
	results   map[uint64]Result
	sent      map[uint64]Command // all writes by seq; a seq is never reused for another write
}

func newTwin() *twin {
	return &twin{config: defaultConfig(), trees: []map[string]*Event{{}}, nextID: 1}
}

func (w *twin) rev() int64 { return int64(len(w.trees) - 1) }

func isDirIn(tree map[string]*Event, path string) bool {
	if path == "/" {
		return true
	}
	for p := range tree {
		if strings.HasPrefix(p, path+"/") {
			return true
		}
	}
	return false
}

func (w *twin) expire() {
	w.clients = slices.DeleteFunc(w.clients, func(c *twinClient) bool { return w.time-c.used > w.config.ClientTTL })
	for len(w.clients) > w.config.MaxClients {
		w.clients = w.clients[1:]
	}
}

func (w *twin) trimHistory(thin bool) {
	if w.horizons != nil {
		w.trimSections()
		return
	}
	bytes := func() (n int64) {
		for _, e := range w.events {
			if e.Rev > w.oldest {
				n += e.cost()
			}
		}
		return n
	}
	revs := func() int64 {
		seen := map[int64]bool{}
		for _, e := range w.events {
			if e.Rev > w.oldest {
				seen[e.Rev] = true
			}
		}
		return int64(len(seen))
	}
	exceeds := func() bool { return revs() > w.config.History || bytes() > w.config.HistoryBytes }
	for w.rev()-w.oldest > 1 && exceeds() {
		if !thin || !w.thinHistory(exceeds) {
			w.oldest++
		}
	}
}

func (w *twin) apply(now int64, c Command) Result {
	w.time = max(w.time, now)
	w.expire()
	if err := cmp.Or(c.check(), c.checkLevel(w.level())); err != nil {
		return Result{Err: err}
	}
	switch c.Kind {
	case Register:
		w.clients = append(w.clients, &twinClient{id: w.nextID, floor: 1, used: w.time, results: map[uint64]Result{}, sent: map[uint64]Command{}})
		w.nextID++
		w.expire()
		return Result{Rev: w.rev(), Client: w.nextID - 1}
	case Configure:
		epoch := w.config.Epoch
		w.config = w.config.merge(c.Config)
		if w.config.Epoch > epoch {
			w.nextID = max(w.nextID, w.config.Epoch<<32+1)
			if epoch > 0 {
				w.clients = nil
			}
		}
		w.expire()
		w.trimHistory(false)
	case Write, System:
		if c.Client != 0 {
			return w.writeOnce(c)
		}
		return w.write(c)
	}
	return Result{Rev: w.rev()}
}

func (w *twin) writeOnce(c Command) Result {
	i := slices.IndexFunc(w.clients, func(cl *twinClient) bool { return cl.id == c.Client })
	if i < 0 {
		return Result{Err: &Error{Code: ClientExpired}}
	}
	cl := w.clients[i]
	w.clients = append(slices.Delete(w.clients, i, i+1), cl)
	cl.used = w.time
	if c.Seq < cl.floor {
		return Result{Err: &Error{Code: ClientExpired}}
	}
	cl.floor = max(cl.floor, c.Ack)
	maps.DeleteFunc(cl.results, func(seq uint64, _ Result) bool { return seq < cl.floor })
	if r, ok := cl.results[c.Seq]; ok {
		return r
	}
	if c.Seq >= cl.floor+uint64(w.config.ClientWindow) {
		return Result{Err: &Error{Code: ClientExpired}}
	}
	r := w.write(c)
	cl.results[c.Seq] = r
	return r
}

func (w *twin) write(c Command) Result {
	tree := maps.Clone(w.trees[w.rev()])
	for i, cond := range c.Conds {
		e := tree[cond.Path]
		err := &Error{Code: RevMismatch, Path: cond.Path, Index: i, Present: e}
		if e != nil {
			err.Rev = e.Rev
		}
		switch {
		case cond.Kind == DirUnchanged && !w.dirUnchanged(cond):
			return Result{Err: &Error{Code: RevMismatch, Path: cond.Path, Index: i}}
		case cond.Kind == Missing && e == nil && isDirIn(tree, cond.Path):
			return Result{Err: &Error{Code: IsDir, Path: cond.Path, Index: i}}
		case cond.Kind == Missing && e != nil, cond.Kind == Unchanged && (e == nil || e.Rev > cond.Rev):
			return Result{Err: err}
		}
	}
	var events []*Event
	for i, op := range c.Ops {
		err := &Error{Path: op.Path, Index: i, Op: true}
		v := Version{Path: op.Path, Rev: w.rev() + 1, Time: w.time, Ordinal: i, Del: op.Del, Last: i == len(c.Ops)-1,
			Value: op.Value, Author: c.Author, Message: c.Message}
		for up := parentKey(op.Path); up != ""; up = parentKey(up) {
			if tree[up] != nil {
				err.Code = NotDir
			}
		}
		switch {
		case isDirIn(tree, op.Path):
			err.Code = IsDir
		case op.Del && tree[op.Path] == nil:
			err.Code = NoEnt
		}
		if err.Code != OK {
			return Result{Err: err}
		}
		w.count(&v, tree[op.Path])
		e := v.Event()
		if op.Del {
			delete(tree, op.Path)
		} else {
			tree[op.Path] = e
		}
		events = append(events, e)
	}
	if err := w.checkLimits(c, tree); err != nil {
		return Result{Err: err}
	}
	if len(events) > 0 {
		w.trees = append(w.trees, tree)
		w.events = append(w.events, events...)
		for _, e := range events {
			if w.isVolatile(e.Path()) {
				w.discardRewrite(e)
			}
		}
		if tree[LevelFile] != nil && w.horizons == nil {
			w.horizons = map[string]int64{}
			w.aged = w.oldest
		}
		w.trimHistory(true)
	}
	return Result{Rev: w.rev()}
}

func (w *twin) isVolatile(path string) bool {
	return slices.ContainsFunc(strings.Fields(w.config.Volatile), func(pattern string) bool {
		g, err := CompileGlob(pattern)
		return err == nil && g.Match(path)
	})
}

// discardRewrite discards the version before e if it is a rewrite of a file and the
// only change of its rev. The trees that contain it then get its predecessor.
func (w *twin) discardRewrite(e *Event) bool {
	was := w.trees[e.Rev-1][e.Path()]
	if was == nil || was.Rev <= w.base(was.path) || was.Ordinal() > 0 || !was.Last() {
		return false
	}
	before := w.trees[was.Rev-1][e.Path()]
	if before == nil {
		return false
	}
	for rev := was.Rev; rev < e.Rev; rev++ {
		w.trees[rev][e.Path()] = before
	}
	w.events = slices.DeleteFunc(w.events, func(o *Event) bool { return o == was })
	return true
}

// entries returns the direct entries of dir at rev. For directories, they include
// the number of entries and the hash.
func (w *twin) entries(dir string, rev int64) []string {
	prefix := nodeKey(dir) + "/"
	hash := map[string]uint64{}
	kids := map[string]map[string]bool{}
	lines := map[string]string{}
	for path, e := range w.trees[rev] {
		if !strings.HasPrefix(path, prefix) {
			continue
		}
		name, rest, below := strings.Cut(path[len(prefix):], "/")
		if !below {
			lines[name] = fmt.Sprintf("%s file %d %x %s", path, e.Rev, e.hash, e.Value())
			continue
		}
		if kids[name] == nil {
			kids[name] = map[string]bool{}
		}
		kid, _, _ := strings.Cut(rest, "/")
		kids[name][kid] = true
		hash[name] += e.hash
	}
	for name := range kids {
		if rev != w.rev() {
			hash[name] = 0
		}
		lines[name] = fmt.Sprintf("%s dir %d %x", prefix+name, len(kids[name]), hash[name])
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(lines)) {
		list = append(list, lines[name])
	}
	return list
}

func sameEvent(a, b *Event) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Path() == b.Path() && bytes.Equal(a.Value(), b.Value()) && a.Rev == b.Rev && a.Time == b.Time && a.Author() == b.Author() &&
		a.Message() == b.Message() && a.Del() == b.Del() && a.Last() == b.Last() && a.Ordinal() == b.Ordinal() && a.hash == b.hash
}

// sameResult compares results. The result of a repeated write may lack the file of
// a failed condition.
func sameResult(got, want Result) bool {
	g, w := got.Err, want.Err
	if g == nil || w == nil {
		return g == w && got == want
	}
	return g.Code == w.Code && g.Rev == w.Rev && g.Index == w.Index && g.Op == w.Op &&
		(g.Path == w.Path || w.Code == ClientExpired) && (g.Present == nil || sameEvent(g.Present, w.Present))
}

// testPaths returns the paths that random commands use, and some others. The names
// contain characters below and above the slash.
func testPaths() []string {
	names := []string{"a", "a-b", "a-b-c", "a.c", "b", "é", "x0"}
	paths := []string{"/", "/ctl/x", "/none/at/all"}
	for _, n := range names {
		paths = append(paths, "/"+n)
		for _, m := range names[:4] {
			paths = append(paths, "/"+n+"/"+m, "/"+n+"/"+m+"/a", "/"+n+"/"+m+"/a-b")
		}
	}
	return paths
}

var twinGlobs = []string{"/**", "/*", "/a**", "/a-b/*", "/*/a", "/**/a", "/?", "/a/**", "/**-b**", "/a-b/a", "/*-*/**/a*"}

// randomCommand returns a command that is likely to succeed.
func randomCommand(r *rand.Rand, paths []string, w *twin) Command {
	authors := []string{"u0", "u0", "u0", "u0", "u0", "u0", "u0", "u0", "u1", "node a", "u2:1", "u2:22"}
	c := Command{Kind: Write, Author: authors[r.IntN(len(authors))], Message: strings.Repeat("m", r.IntN(3))}
	switch k := r.IntN(100); {
	case k < 4:
		return Command{Kind: Register}
	case k < 6:
		return Command{Kind: Nop}
	case k < 7:
		volatile := []string{"", NoVolatile, "/a**", "/a-b/*\n/b**"}[r.IntN(4)]
		return Command{Kind: Configure, Config: &Config{Volatile: volatile, Epoch: uint64(r.IntN(9)), History: 1 + r.Int64N(30*(1+9*r.Int64N(2))),
			HistoryBytes: 500 + r.Int64N(6000), ClientTTL: 20e9 + r.Int64N(30e9), MaxClients: 1 + r.IntN(5), ClientWindow: 1 + r.IntN(8),
			Size: r.Int64N(2) * (5000 + r.Int64N(30_000)), Reserve: r.IntN(4) * 25}}
	case k < 8:
		limits := []string{"/a 2KiB", "/ 10KiB\n/a-b 3000\n/b/a 2KiB", "/ 1MiB", "/x0 1KiB\n/a/a 1KiB"}[r.IntN(4)]
		return Command{Kind: System, Author: "u1", Ops: []Op{{Path: LimitsFile, Value: []byte(limits)}}}
	}
	if r.IntN(2) == 0 {
		c.Client = 1 + r.Uint64N(w.nextID)
		if n := len(w.clients); n > 0 && r.IntN(4) > 0 {
			c.Client = w.clients[r.IntN(n)].id
		}
		c.Seq = 1 + r.Uint64N(12)
		for _, cl := range w.clients {
			if cl.id == c.Client {
				c.Seq = max(1, cl.floor+r.Uint64N(10)-1)
			}
		}
		c.Ack = r.Uint64N(c.Seq + 1)
		if r.IntN(2) == 0 {
			c.Ack = 0
		}
	}
	for range r.IntN(3) {
		c.Conds = append(c.Conds, Condition{Path: paths[r.IntN(len(paths))], Kind: CondKind(r.IntN(3)), Rev: r.Int64N(w.rev() + 2)})
	}
	n := 1
	if r.IntN(3) == 0 {
		n = 1 + r.IntN(6)
	}
	for range n {
		c.Ops = append(c.Ops, Op{Path: paths[r.IntN(len(paths))], Del: r.IntN(2) == 0, Value: fmt.Appendf(nil, "v%d", r.IntN(1000))})
	}
	for _, cl := range w.clients {
		if cl.id != c.Client {
			continue
		}
		if sent, ok := cl.sent[c.Seq]; ok {
			c.Conds, c.Ops = sent.Conds, sent.Ops
		}
		cl.sent[c.Seq] = c
	}
	return c
}

// TestTwin applies random commands to a store and its twin. At random points, it
// captures the store or restores it from its records. After every command, it
// compares the results of all reads.
func TestTwin(t *testing.T) {
	steps := 400
	seeds := uint64(6)
	if need.Quick() {
		steps, seeds = 150, 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			runTwin(t, r, steps, testPaths())
		})
	}
}

// runTwin applies the commands in first, and then random commands on paths.
func runTwin(t *testing.T, r *rand.Rand, steps int, paths []string, first ...Command) {
	s := New()
	w := newTwin()
	disk := records{}
	reference := New() // gets the same commands, but is never captured or restored
	now := int64(1e9)
	for i := range steps {
		c := randomCommand(r, paths, w)
		if i < len(first) {
			c = first[i]
		}
		now += r.Int64N(4e9) - 1e9
		b := c.Append(nil)
		index := uint64(i + 1)
		got, events := s.Apply(index, now, b)
		again, _ := reference.Apply(index, now, b)
		clear(b)
		before := w.rev()
		want := w.apply(now, c)
		if !sameResult(got, want) || !sameResult(again, want) {
			t.Fatalf("step %d: %+v: got %+v %v, want %+v %v", i, c, got, got.Err, want, want.Err)
		}
		made := slices.DeleteFunc(slices.Clone(w.events), func(e *Event) bool { return e.Rev <= before })
		if !slices.EqualFunc(events, made, sameEvent) {
			t.Fatalf("step %d: %+v: events %+v", i, c, events)
		}
		checkInvariants(t, s)
		compareTwin(t, s, w, paths, r)
		switch r.IntN(12) {
		case 0:
			save(t, s, disk)
			sameRecords(t, "captured", disk, snapshot(t, s))
		case 1:
			s.Uncapture(s.Capture())
		case 2:
			c := s.Capture() // fails after it has let go of its versions
			_ = c.Records(func(_, _ []byte) error { return nil }, ignore)
			s.Uncapture(c)
		case 3:
			save(t, s, disk)
			loaded, err := disk.load(index)
			if err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
			s = loaded
			checkInvariants(t, s)
		}
		sameRecords(t, "straight", snapshot(t, s), snapshot(t, reference))
	}
}

// compareTwin compares the results of all reads at a few revs.
func compareTwin(t *testing.T, s *Store, w *twin, paths []string, r *rand.Rand) {
	t.Helper()
	if s.Rev() != w.rev() || s.oldest != w.oldest || s.history.old.complete != w.thinned || s.Config() != w.config || s.Clients() != len(w.clients) {
		t.Fatalf("rev %d oldest %d clients %d, want %d %d %d", s.Rev(), s.Oldest(), s.Clients(), w.rev(), w.oldest, len(w.clients))
	}
	if _, err := s.Get("/a", w.rev()+1); err == nil || err.Code != BadRequest {
		t.Fatalf("a future rev: %v", err)
	}
	oldest := max(w.oldest, w.thinned)
	if oldest > 1 {
		if _, err := s.Stat("/", oldest-1); err == nil || err.Code != TooLate || err.Rev != oldest {
			t.Fatalf("a rev below the history: %v", err)
		}
	}
	revs := []int64{w.rev(), oldest, oldest + r.Int64N(w.rev()-oldest+1)}
	for _, rev := range revs {
		if rev == 0 && w.rev() > 0 {
			continue // 0 means the current rev
		}
		compareAt(t, r, s, w, paths, rev)
	}
	compareEvents(t, r, s, w, w.oldest+1+r.Int64N(5), w.oldest+r.Int64N(9), twinGlobs[r.IntN(len(twinGlobs))])
}

func compareAt(t *testing.T, r *rand.Rand, s *Store, w *twin, paths []string, rev int64) {
	t.Helper()
	tree := w.trees[rev]
	for _, path := range paths {
		e, err := s.Get(path, rev)
		info, statErr := s.Stat(path, rev)
		dir := isDirIn(tree, path)
		switch want := tree[path]; {
		case want != nil:
			if !sameEvent(e, want) || statErr != nil || info != fileInfo(want) {
				t.Fatalf("%s at %d: %+v, %+v, want %+v", path, rev, e, info, want)
			}
		case dir:
			if err == nil || err.Code != IsDir || !info.IsDir || info.Path != path {
				t.Fatalf("directory %s at %d: %v, %+v", path, rev, err, info)
			}
		case err == nil || err.Code != NoEnt || statErr == nil || statErr.Code != NoEnt:
			t.Fatalf("%s at %d: %v, %v", path, rev, err, statErr)
		}
		compareList(t, r, s, w, path, rev, dir)
	}
	for _, pattern := range twinGlobs {
		compareFind(t, r, s, w, pattern, rev, paths[int(rev)%len(paths)])
	}
}

// inParts runs a scan in parts with random limits. Sometimes the caller also stops
// a part at a random point: accept reports whether to accept another entry.
func inParts(t *testing.T, r *rand.Rand, what string, part func(visits int, accept func() bool) (bool, *Error)) *Error {
	t.Helper()
	for range 10_000 {
		remaining := 1000
		if r.IntN(3) == 0 {
			remaining = r.IntN(3)
		}
		more, err := part(r.IntN(4), func() bool { remaining--; return remaining >= 0 })
		if err != nil || !more {
			return err
		}
	}
	t.Fatalf("%s does not end", what)
	return nil
}

func compareList(t *testing.T, r *rand.Rand, s *Store, w *twin, dir string, rev int64, exists bool) {
	t.Helper()
	var got []string
	sc := Scan{Rev: rev}
	err := inParts(t, r, "list", func(visits int, accept func() bool) (bool, *Error) {
		sc.Visits = visits
		return s.List(dir, &sc, func(i Info, e *Event) bool {
			switch {
			case !accept():
				return false
			case i.IsDir:
				got = append(got, fmt.Sprintf("%s dir %d %x", i.Path, i.Len, i.Hash))
			default:
				got = append(got, fmt.Sprintf("%s file %d %x %s", i.Path, i.Rev, i.Hash, e.Value()))
			}
			return true
		})
	})
	if !exists {
		if code := NoEnt; err == nil || err.Code != code && err.Code != NotDir || (err.Code == NotDir) != (w.trees[rev][dir] != nil) {
			t.Fatalf("list %s at %d: %v", dir, rev, err)
		}
		return
	}
	want := w.entries(dir, rev)
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("list %s at %d: %v\n%q, want\n%q", dir, rev, err, got, want)
	}
	if len(want) > 1 {
		var rest int
		after, _, _ := strings.Cut(want[0], " ")
		s.List(dir, &Scan{After: after, Rev: rev}, func(i Info, _ *Event) bool { rest++; return true })
		if rest != len(want)-1 {
			t.Fatalf("list %s after %s at %d: %d entries", dir, after, rev, rest)
		}
	}
	var sum uint64
	s.Find(Below(dir), &Scan{Rev: rev}, func(e *Event) bool { sum += e.hash; return true })
	if hash, ok := s.DirHash(dir); rev == w.rev() && (!ok || sum != hash || dir == "/" && hash != s.Hash()) {
		t.Fatalf("%s: the hash is not the sum of the files' hashes", dir)
	}
}

func compareFind(t *testing.T, r *rand.Rand, s *Store, w *twin, pattern string, rev int64, after string) {
	t.Helper()
	g := mustGlob(t, pattern)
	for _, after := range []string{"", after} {
		var got, want []string
		sc := Scan{Rev: rev, After: after}
		err := inParts(t, r, "find", func(visits int, accept func() bool) (bool, *Error) {
			sc.Visits = visits
			return s.Find(g, &sc, func(e *Event) bool {
				if !accept() {
					return false
				}
				got = append(got, e.Path())
				return true
			})
		})
		for _, path := range slices.Sorted(maps.Keys(w.trees[rev])) {
			if g.Match(path) && path > after {
				want = append(want, path)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("find %s after %q at %d: %v, %q, want %q", pattern, after, rev, err, got, want)
		}
	}
}

func compareEvents(t *testing.T, r *rand.Rand, s *Store, w *twin, from, to int64, pattern string) {
	t.Helper()
	g := mustGlob(t, pattern)
	var got, want []*Event
	sp := Span{From: from, To: to, Thinned: true}
	err := inParts(t, r, "events", func(visits int, _ func() bool) (bool, *Error) {
		sp.Visits = visits
		return s.Events(g, &sp, func(e *Event) bool { got = append(got, e); return true })
	})
	for _, e := range w.events {
		if e.Rev >= from && (to == 0 || e.Rev <= to) && g.Match(e.Path()) {
			want = append(want, e)
		}
	}
	if err != nil || !slices.EqualFunc(got, want, sameEvent) {
		t.Fatalf("events of %s from %d to %d: %v, got %d, want %d", pattern, from, to, err, len(got), len(want))
	}
	oldest := max(w.oldest, w.thinned)
	for _, sp := range []Span{{From: oldest}, {From: w.oldest, Thinned: true}} {
		if sp.From == 0 {
			continue
		}
		if _, err = s.Events(nil, &sp, func(*Event) bool { return true }); err == nil || err.Code != TooLate || err.Rev != oldest {
			t.Fatalf("events of %+v: %v", sp, err)
		}
	}
}
