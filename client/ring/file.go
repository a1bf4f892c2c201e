package ring

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	// ErrBadFile means that the ring file is invalid. The message describes the
	// problem and its position.
	ErrBadFile = errors.New("bad ring file")
	// ErrNoNode means that the ring has no node with that name.
	ErrNoNode = errors.New("no such member in the ring")
	// ErrNodeExists means that the ring already has a node with that name.
	ErrNodeExists = errors.New("the ring has that member already")
	// ErrLastNode means that the change would leave the keys without an owner.
	ErrLastNode = errors.New("no other active member can take over its keys")

	errNumber = errors.New("not a number in range")
)

// Algo is an algorithm that assigns keys to nodes.
type Algo string

// The supported algorithms.
const (
	// HRW is weighted rendezvous hashing of partitions, and the default. A change
	// to one node moves only keys from or to this node.
	HRW Algo = "hrw"
	// Slots is an explicit table of owners, for nodes that store data. The slots
	// are distributed evenly to within one slot, and the owner of a slot can change
	// after its data has been copied.
	Slots Algo = "slots"
	// MD5 is the classic ring of points. It is compatible with other programs that
	// use such a ring.
	MD5 Algo = "md5"
)

// State is the state of a node.
type State string

// The states of a node. While a node is joining or draining, the keys that move
// have two owners; see Ring.Both.
const (
	Up       State = "up"
	Joining  State = "joining"
	Draining State = "draining"
	// Down excludes the node. Its keys go to the next nodes in their rankings, and
	// return when the node is up again. A node goes down only by a call to
	// File.Down, never because it is unreachable.
	Down State = "down"
)

// SpreadZone places the copies of a key in different zones.
const SpreadZone = "zone"

// Spec describes one node in a File.
type Spec struct {
	// Addr is the node's address, in any format that the users of the ring agree
	// on. Ref can be used instead of Addr: it is the path of a file in the store
	// that contains the address. Neither affects which keys the node owns.
	Addr, Ref string
	// Weight is the node's share of the keys relative to other nodes. Zero means
	// One.
	Weight Weight
	// Zone is the node's failure domain. A node with an empty Zone has its own
	// zone.
	Zone string
	// State is the node's state. Empty means Up.
	State State
}

// File describes the members of a ring. A zero field means its default. A File is
// not safe for concurrent use.
type File struct {
	Algo Algo // default HRW
	// Parts is the number of parts that the keys are divided into. It is 0 for MD5.
	Parts int
	// Copies is the number of owners per key that are stored in a table.
	// Ring.Owners returns up to this number without ranking the nodes.
	Copies int
	// Spread is empty or SpreadZone.
	Spread string
	// Points is the number of points of an MD5 node with weight One. It is 0 for
	// other algorithms.
	Points int
	Nodes  map[string]Spec
	// Slots contains the owner of every slot. Next contains the node that each slot
	// is moving to, or "", and may be nil. Both are nil unless Algo is Slots.
	Slots, Next []string

	// holdsData is set if the File was decoded as a ring of slots with members. Slots of a
	// member that is not down then change their owner only by Take.
	holdsData bool
}

// Clone returns a deep copy of f.
func (f *File) Clone() *File {
	g := *f
	g.Nodes = maps.Clone(f.Nodes)
	g.Slots, g.Next = slices.Clone(f.Slots), slices.Clone(f.Next)
	return &g
}

// Check fills in defaults and returns an error that wraps ErrBadFile if f is
// invalid.
func (f *File) Check() error {
	f.setDefaults()
	if err := f.check(); err != nil {
		return fmt.Errorf("%w: %w", ErrBadFile, err)
	}
	return nil
}

func (f *File) setDefaults() {
	f.Algo, f.Copies = cmp.Or(f.Algo, HRW), cmp.Or(f.Copies, DefaultCopies)
	switch {
	case f.Algo == HRW && f.Parts == 0:
		f.Parts = DefaultParts
	case f.Algo == Slots && f.Parts == 0:
		f.Parts = DefaultSlots
	case f.Algo == MD5 && f.Points == 0:
		f.Points = DefaultPoints
	}
	if f.Algo == Slots && f.Slots == nil && f.Parts > 0 && f.Parts <= MaxSlots {
		f.Slots = make([]string, f.Parts)
	}
	if f.Nodes == nil {
		f.Nodes = make(map[string]Spec)
	}
	for name, s := range f.Nodes {
		s.Weight = s.Weight.value()
		s.State = cmp.Or(s.State, Up)
		f.Nodes[name] = s
	}
}

func (f *File) check() error {
	switch {
	case f.Algo != HRW && f.Algo != Slots && f.Algo != MD5:
		return fmt.Errorf("algo %.32q is not hrw, slots or md5", f.Algo)
	case f.Algo == HRW && (f.Parts < 1 || f.Parts > MaxParts):
		return fmt.Errorf("parts is %d, not 1 to %d", f.Parts, MaxParts)
	case f.Algo == Slots && (f.Parts < 1 || f.Parts > MaxSlots):
		return fmt.Errorf("parts is %d, not 1 to %d", f.Parts, MaxSlots)
	case f.Algo == MD5 && f.Parts != 0:
		return errors.New("parts can't be set if algo is md5")
	case f.Algo == MD5 && (f.Points < 1 || f.Points > MaxPoints):
		return fmt.Errorf("points is %d, not 1 to %d", f.Points, MaxPoints)
	case f.Algo != MD5 && f.Points != 0:
		return errors.New("points are for md5 only")
	case f.Copies < 1 || f.Copies > MaxCopies:
		return fmt.Errorf("copies is %d, not 1 to %d", f.Copies, MaxCopies)
	case f.Spread != "" && f.Spread != SpreadZone:
		return fmt.Errorf("spread %.32q is not zone", f.Spread)
	case len(f.Nodes) > MaxNodes:
		return fmt.Errorf("there are %d members, more than %d", len(f.Nodes), MaxNodes)
	}
	refs := make(map[string]bool)
	points := 0
	for _, name := range f.names() {
		s := f.Nodes[name]
		if err := checkSpec(name, s); err != nil {
			return fmt.Errorf("member %.140q: %w", name, err)
		}
		if s.Ref != "" {
			refs[s.Ref] = true
		}
		points += pointsOf(f.Points, s.Weight)
	}
	if len(refs) > MaxRefs {
		return fmt.Errorf("the members refer to %d files, more than %d", len(refs), MaxRefs)
	}
	if f.Algo == MD5 && points > MaxPoints {
		return fmt.Errorf("the weights ask for %d points in all, more than %d", points, MaxPoints)
	}
	return f.checkSlots()
}

func checkSpec(name string, s Spec) error {
	if err := CheckName(name); err != nil {
		return err
	}
	switch {
	case s.Weight < 1 || s.Weight > MaxWeight:
		return errWeight
	case s.Addr != "" && s.Ref != "":
		return errors.New("it has both addr and ref")
	case len(s.Addr) > MaxValue || !utf8.ValidString(s.Addr):
		return fmt.Errorf("its addr is over %d bytes, or not UTF-8", MaxValue)
	case len(s.Ref) > MaxValue || s.Ref != "" && !isPath(s.Ref):
		return fmt.Errorf("its ref %.64q is not the path of a file", s.Ref)
	case len(s.Zone) > MaxZone || !printable(s.Zone):
		return fmt.Errorf("its zone is over %d bytes, or has control characters", MaxZone)
	}
	switch s.State {
	case Up, Joining, Draining, Down:
		return nil
	}
	return fmt.Errorf("its state %.32q is not up, joining, draining or down", s.State)
}

// checkSlots checks that every slot has an owner, unless the ring has no nodes, and
// that every moving slot goes to a different, existing node.
func (f *File) checkSlots() error {
	if f.Algo != Slots {
		if f.Slots != nil || f.Next != nil {
			return errors.New("slots and next are for algo slots only")
		}
		return nil
	}
	if len(f.Slots) != f.Parts || f.Next != nil && len(f.Next) != f.Parts {
		return fmt.Errorf("there are %d slots, not %d", len(f.Slots), f.Parts)
	}
	for i, owner := range f.Slots {
		_, known := f.Nodes[owner]
		if !known && (owner != "" || len(f.Nodes) > 0) {
			return fmt.Errorf("slot %d belongs to %.140q, which is not a member", i, owner)
		}
		next := f.next(i)
		if _, known := f.Nodes[next]; next != "" && (!known || next == owner) {
			return fmt.Errorf("slot %d cannot go from %.140q to %.140q", i, owner, next)
		}
	}
	return nil
}

// next returns the node that slot i is moving to, or "" if it isn't moving.
func (f *File) next(i int) string {
	if f.Next == nil {
		return ""
	}
	return f.Next[i]
}

// names returns the names of the nodes in byte order. This order resolves ties.
func (f *File) names() []string { return slices.Sorted(maps.Keys(f.Nodes)) }

// CheckName returns an error if name is not valid for a node or a ring. A name has
// 1 to MaxName bytes and must be valid as one element of a path.
func CheckName(name string) error {
	if name == "" || len(name) > MaxName || name == "." || name == ".." || !printable(name) || strings.ContainsAny(name, `/*?[]{}\`) {
		return fmt.Errorf("a name is 1 to %d bytes of UTF-8 without / * ? [ ] { } \\ and control characters", MaxName)
	}
	return nil
}

// isPath reports whether s looks like the path of a file. The store makes the final
// decision.
func isPath(s string) bool {
	return strings.HasPrefix(s, "/") && !strings.HasSuffix(s, "/") && printable(s) && !strings.ContainsAny(s, `*?[]{}\`) &&
		!strings.Contains(s, "//")
}

func printable(s string) bool {
	return utf8.ValidString(s) && strings.IndexFunc(s, unicode.IsControl) < 0
}

// pointsOf returns the number of points that a node has on an md5 ring. It is at
// least one.
func pointsOf(points int, w Weight) int {
	return max(1, int(uint64(points)*uint64(w.value())/uint64(One)))
}
