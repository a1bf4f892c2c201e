package sim

import (
	"bytes"

	"github.com/doozer-store/doozer/store"
)

// historyTwin is a simple twin of the store's history. It derives the settings and
// the dropped changes only from the commands. The changes themselves are in
// truth.changes.
//
// From level 3 on, it leaves the policy to the twin in package store. It takes the oldest
// rev from the first node, and also which rewrites were too old to be dropped.
type historyTwin struct {
	t        *truth
	level    int
	config   store.Config
	volatile []*store.Glob
	time     int64
	// oldest is the last rev that has left the history. revs and bytes are the size
	// of the rest.
	oldest, revs, bytes int64
	overhead            int64 // size of a change in addition to its path, value, author and message
	// forgotten holds dropped rewrites of volatile files, with the rev of the
	// rewrite that replaced them.
	forgotten map[*store.Event]int64
}

func newHistoryTwin(t *truth) *historyTwin {
	p := &historyTwin{t: t, config: store.New().Config(), forgotten: map[*store.Event]int64{}}
	st := store.New()
	path := "/a"
	cmd := store.Command{Kind: store.Write, Ops: []store.Op{{Path: path}}}
	st.Apply(1, 1, cmd.Append(nil))
	p.overhead = st.HistoryBytes() - int64(len(path))
	return p
}

// replay derives the changes that an entry must make from its commands and their
// results. st is the state after the entry.
func (p *historyTwin) replay(st *store.Store, now int64, commands [][]byte, results []any) {
	p.time = max(p.time, now)
	if st.Level() != p.level && p.level != 0 {
		p.t.w.result.Raises++
	}
	p.level = st.Level()
	if p.level >= 3 {
		p.oldest = max(p.oldest, st.Oldest())
	}
	for i, b := range commands {
		c, err := store.DecodeCommand(b)
		r := results[i].(*store.Result)
		switch {
		case err != nil || r.Err != nil:
		case c.Kind == store.Configure:
			p.configure(c.Config)
		case len(c.Ops) > 0 && r.Rev == p.t.rev()+1: // a lower rev is the result of an earlier attempt
			p.write(st, &c)
		}
	}
}

// configure applies new settings. Zero values change nothing.
func (p *historyTwin) configure(c *store.Config) {
	if c.History != 0 {
		p.config.History = c.History
	}
	if c.HistoryBytes != 0 {
		p.config.HistoryBytes = c.HistoryBytes
	}
	if c.Volatile != "" {
		p.volatile = nil
		for line := range bytes.SplitSeq([]byte(c.Volatile), []byte("\n")) {
			if g, err := store.CompileGlob(string(line)); err == nil {
				p.volatile = append(p.volatile, g)
			}
		}
	}
	p.trim()
}

func (p *historyTwin) write(st *store.Store, c *store.Command) {
	rev := p.t.rev() + 1
	for i := range c.Ops {
		op := &c.Ops[i]
		v := store.Version{Path: op.Path, Rev: rev, Time: p.time, Ordinal: i, Del: op.Del, Last: i == len(c.Ops)-1,
			Value: op.Value, Author: c.Author, Message: c.Message}
		p.t.addEvent(v.Event())
	}
	for _, e := range p.t.at(rev) {
		p.account(e, 1)
		p.forget(st, e)
	}
	p.trim()
}

// account adds a change to the size of the history, or subtracts it if by is -1.
func (p *historyTwin) account(e *store.Event, by int64) {
	p.bytes += by * (int64(len(e.Path())+len(e.Value())+len(e.Author())+len(e.Message())) + p.overhead)
	if e.Last() {
		p.revs += by
	}
}

// forget drops the version before e if it was a rewrite of a volatile file and the
// only change of its rev.
func (p *historyTwin) forget(st *store.Store, e *store.Event) {
	vs := p.t.files[e.Path()]
	if len(vs) < 3 || !p.isVolatile(e.Path()) {
		return
	}
	old, older := vs[len(vs)-2], vs[len(vs)-3]
	if old.Del() || older.Del() || p.isTooOld(st, old, e) {
		return
	}
	if old.Rev > p.t.base && len(p.t.at(old.Rev)) > 1 {
		return
	}
	p.forgotten[old] = e.Rev
	p.t.w.result.Forgotten++
	p.account(old, -1)
}

// isTooOld reports whether the rewrite e was too old to be dropped when next replaced it.
// It reads just before next, because e's own rev may have left the history.
func (p *historyTwin) isTooOld(st *store.Store, e, next *store.Event) bool {
	if p.level < 3 {
		return e.Rev <= p.oldest
	}
	kept, err := st.Get(e.Path(), next.Rev-1)
	return err == nil && kept.Rev == e.Rev
}

func (p *historyTwin) isVolatile(path string) bool {
	for _, g := range p.volatile {
		if g.Match(path) {
			return true
		}
	}
	return false
}

// trim drops the oldest revs until the history is within its limits.
func (p *historyTwin) trim() {
	for p.level < 3 && p.oldest < p.t.rev()-1 && (p.revs > p.config.History || p.bytes > p.config.HistoryBytes) {
		p.oldest++
		for _, e := range p.t.at(p.oldest) {
			if p.forgotten[e] == 0 {
				p.account(e, -1)
			}
		}
	}
}

// forgottenBy reports whether a node at rev has dropped e.
func (p *historyTwin) forgottenBy(e *store.Event, rev int64) bool {
	at := p.forgotten[e]
	return at != 0 && at <= rev
}

// mayShow reports whether a read of path at rev may return a version that satisfies
// the predicate. The node was at some rev from lo to hi. It must return the newest
// version up to rev that it had not dropped by then.
func (p *historyTwin) mayShow(path string, rev, lo, hi int64, is func(*store.Event) bool) bool {
	vs := p.t.files[path]
	for i := len(vs) - 1; i >= 0; i-- {
		e := vs[i]
		switch {
		case e.Rev > rev:
		case !p.forgottenBy(e, lo) && is(e):
			return true
		case !p.forgottenBy(e, hi):
			return false
		}
	}
	return false
}

// compare checks that st, which has applied every entry so far, has exactly the
// expected changes after a rev. It returns the first difference, or "".
func (p *historyTwin) compare(st *store.Store, after int64) (why string) {
	var want []*store.Event
	after = max(after, p.oldest)
	for _, events := range p.t.changes[after+1-p.t.base:] {
		for _, e := range events {
			if p.forgotten[e] == 0 {
				want = append(want, e)
			}
		}
	}
	if p.t.rev() == after {
		return ""
	}
	_, err := st.Events(nil, &store.Span{From: after + 1}, func(e *store.Event) bool {
		if len(want) == 0 || !sameChange(e, want[0]) || e.Ordinal() > 0 && e.Rev != want[0].Rev {
			why = "the change of " + e.Path() + " is not the one that must come next"
			return false
		}
		want = want[1:]
		return true
	})
	switch {
	case err != nil:
		return "its changes can't be read: " + err.Error()
	case why == "" && len(want) > 0:
		return "the change of " + want[0].Path() + " is missing"
	}
	return why
}

func sameChange(a, b *store.Event) bool {
	return a.Path() == b.Path() && a.Rev == b.Rev && a.Time == b.Time && a.Author() == b.Author() && a.Message() == b.Message() &&
		a.Del() == b.Del() && a.Last() == b.Last() && bytes.Equal(a.Value(), b.Value())
}
