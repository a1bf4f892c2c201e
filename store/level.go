package store

import (
	"slices"
	"strconv"

	"github.com/doozer-store/doozer/internal/etcdfile"
)

// LevelFile contains the level of the cluster. The write that sets it to 3 changes the rules
// of the store from the next rev on. It is an ordinary change, so the replay of an archive
// switches at the same rev.
const LevelFile = ctlDir + "/cluster/level"

// NewLevel3 returns an empty store that has level 3 without a write of LevelFile.
func NewLevel3() *Store {
	s := New()
	s.beginLevel3()
	return s
}

// Level3 reports whether the store follows the rules of level 3.
func (s *Store) Level3() bool { return s.sections != nil }

// raisesLevel reports whether op, an operation of a System command, begins level 3.
func (op Op) raisesLevel() bool {
	if op.Path != LevelFile || op.Del {
		return false
	}
	level, _ := strconv.Atoi(string(op.Value))
	return level >= 3
}

func (c *Command) raisesLevel() bool {
	return c.Kind == System && slices.ContainsFunc(c.Ops, Op.raisesLevel)
}

// beginLevel3 switches to the rules of level 3. No version changes, and no rev becomes
// unreadable.
func (s *Store) beginLevel3() {
	s.sections = newSections(horizon{s.oldest, s.timeAfter(s.oldest)})
	s.history.authors = nil
}

// isLarge reports whether c has more conditions or operations than level 2 permits.
func (c *Command) isLarge() bool { return len(c.Conds) > MaxConds || len(c.Ops) > MaxOps }

// NeedsPrepare reports whether c must be passed to Store.Prepare before it is proposed.
func (c *Command) NeedsPrepare() bool {
	return c.isLarge() || slices.ContainsFunc(c.Conds, Condition.OnDir)
}

// checkLevel returns an error if c needs level 3, and level3 is false.
func (c *Command) checkLevel(level3 bool) *Error {
	const remedy = " level 3: upgrade all nodes, and run 'doozer cluster level 3'"
	switch {
	case level3:
	case c.isLarge():
		return badRequest("more than 128 conditions or operations need" + remedy)
	case c.NeedsPrepare():
		return badRequest("a condition on a directory needs" + remedy)
	case c.UseReserve:
		return badRequest("the reserve of a full store needs" + remedy)
	}
	return nil
}

// counts returns the creation rev and the version of e at level 3. A version from before
// that level counts as the first. The exception is a key of the etcd port, whose message
// has both numbers.
func (e *Event) counts() (created, version int64) {
	if e.version > 0 || e.Del() {
		return e.created, e.version
	}
	if key := etcdfile.Key(e.path); key != nil {
		m := etcdfile.MetaOf(key, e.Message(), e.Rev)
		return m.Created, m.Version
	}
	return e.Rev, 1
}

// succeed sets the creation rev and the version of v, which replaces the file old. old is
// nil if v creates the file.
func (v *Version) succeed(old *Event) {
	switch {
	case v.Del:
	case old == nil:
		v.Created = v.Rev
		v.Number = 1
	default:
		v.Created, v.Number = old.counts()
		v.Number = max(v.Number, v.Number+1) // a message can claim the highest number
	}
}

// shown returns e, which may be nil, as readers get it. At level 3, an older version gets
// its counts in a copy, because its record and its hash must stay the same.
func (s *Store) shown(e *Event) *Event {
	if e == nil || e.version > 0 || e.Del() || !s.Level3() {
		return e
	}
	counted := *e
	counted.created, counted.version = e.counts()
	return &counted
}
