package ring

import (
	"cmp"
	"errors"
	"fmt"
)

// The methods below change a File. If a method fails, the membership that f
// describes stays the same. Use Edit to apply them to the ring in the store.

var (
	errNotSlots  = errors.New("this operation requires algo slots")
	errNothing   = errors.New("no slots are moving to this node")
	errNoMembers = errors.New("the ring has no other node yet")
)

// Add adds a node. Unless s.State is Joining, the node is up and owns its share of
// the keys at once, even in a ring of slots. A joining node shares its keys with
// their previous owners until Up is called.
func (f *File) Add(name string, s Spec) error {
	f.setDefaults()
	if _, ok := f.Nodes[name]; ok {
		return fmt.Errorf("%w: %s", ErrNodeExists, name)
	}
	s.Weight, s.State = s.Weight.value(), cmp.Or(s.State, Up)
	if err := checkSpec(name, s); err != nil {
		return fmt.Errorf("node %.140q: %w", name, err)
	}
	if s.State != Up && s.State != Joining {
		return fmt.Errorf("a node is added as up or joining, not as %s", s.State)
	}
	if s.State == Joining && f.count(isCurrent) == 0 {
		return fmt.Errorf("%s cannot join: %w", name, errNoMembers)
	}
	f.Nodes[name] = s
	return f.balance(s.State == Joining)
}

// Remove removes a node, even if it is the last one. Slots that were moving from
// the node go to their destination. Its other slots are distributed over the
// remaining nodes.
func (f *File) Remove(name string) error {
	s, err := f.node(name)
	if err != nil {
		return err
	}
	if s.State == Up && f.count(up) == 1 && len(f.Nodes) > 1 {
		return fmt.Errorf("%w: %s", ErrLastNode, name)
	}
	delete(f.Nodes, name)
	for i, owner := range f.Slots {
		switch next := f.next(i); {
		case next == name:
			f.Next[i] = ""
		case owner == name:
			f.setOwner(i, next)
		}
	}
	return f.balance(false)
}

// SetValue sets a node's address, or the path of the file that contains the
// address. One of the two must be empty. No keys move.
func (f *File) SetValue(name, addr, ref string) error {
	s, err := f.node(name)
	if err != nil {
		return err
	}
	s.Addr, s.Ref = addr, ref
	return f.setNode(name, s)
}

// SetWeight sets a node's weight. If staged is true, slots move only when Take is
// called. Only rings with Algo Slots support staged moves.
func (f *File) SetWeight(name string, w Weight, staged bool) error {
	s, err := f.node(name)
	if err != nil {
		return err
	}
	if staged && f.Algo != Slots {
		return errNotSlots
	}
	s.Weight = w.value()
	if err := f.setNode(name, s); err != nil {
		return err
	}
	return f.balance(staged)
}

// Drain starts to move all keys away from a node. While they move, they have two
// owners; see Ring.Both. The node stays in the ring until Remove or Down is called.
func (f *File) Drain(name string) error {
	s, err := f.node(name)
	if err != nil || s.State == Draining {
		return err
	}
	if s.State != Up {
		return fmt.Errorf("%s is %s: only a node that is up can drain", name, s.State)
	}
	if f.count(up) == 1 {
		return fmt.Errorf("%w: %s", ErrLastNode, name)
	}
	s.State = Draining
	f.Nodes[name] = s
	return f.balance(true)
}

// Up completes a move to or from a node: the node owns the keys that were moving to
// it, and keeps those that were moving away. A node that was down gets its keys
// back.
func (f *File) Up(name string) error {
	s, err := f.node(name)
	if err != nil {
		return err
	}
	for i := range f.Next {
		switch {
		case f.Next[i] == name:
			f.setOwner(i, name)
		case f.Slots[i] == name:
			f.Next[i] = ""
		}
	}
	s.State = Up
	f.Nodes[name] = s
	return nil
}

// Down excludes a node until Up is called. Its keys go to other nodes in the
// meantime, but it keeps its slots.
func (f *File) Down(name string) error {
	s, err := f.node(name)
	if err != nil || s.State == Down {
		return err
	}
	if s.State == Up && f.count(up) == 1 {
		return fmt.Errorf("%w: %s", ErrLastNode, name)
	}
	s.State = Down
	f.Nodes[name] = s
	return nil
}

// Take makes a node the owner of slots that were moving to it. Call it when the
// data of these slots has arrived. ranges lists the slots in the format of
// ParseRanges; "" means all. Slots that were not moving to the node are skipped. A
// joining node is up as soon as no more slots are moving to it.
func (f *File) Take(name, ranges string) error {
	s, err := f.node(name)
	if err != nil {
		return err
	}
	if f.Algo != Slots {
		return errNotSlots
	}
	if ranges == "" {
		ranges = fmt.Sprintf("0-%d", f.Parts-1)
	}
	taken := false
	err = ParseRanges(ranges, f.Parts, func(i int) error {
		if f.next(i) == name {
			f.setOwner(i, name)
			taken = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	if !taken {
		return fmt.Errorf("%s: %w", name, errNothing)
	}
	if s.State == Joining && formatRanges(f.Next)[name] == "" {
		s.State = Up
		f.Nodes[name] = s
	}
	return nil
}

// Balance distributes the slots by weight with as few moves as possible. If staged
// is true, slots move only when Take is called. Only rings with Algo Slots support
// Balance.
func (f *File) Balance(staged bool) error {
	f.setDefaults()
	if f.Algo != Slots {
		return errNotSlots
	}
	return f.balance(staged)
}

func (f *File) node(name string) (Spec, error) {
	f.setDefaults()
	s, ok := f.Nodes[name]
	if !ok {
		return s, fmt.Errorf("%w: %.140s", ErrNoNode, name)
	}
	return s, nil
}

func (f *File) setNode(name string, s Spec) error {
	if err := checkSpec(name, s); err != nil {
		return fmt.Errorf("node %.140q: %w", name, err)
	}
	f.Nodes[name] = s
	return nil
}

func up(s State) bool { return s == Up }

// count returns the number of nodes for which in(state) is true.
func (f *File) count(in func(State) bool) (n int) {
	for _, s := range f.Nodes {
		if in(s.State) {
			n++
		}
	}
	return n
}

// setOwner sets the owner of a slot and ends its move, if any.
func (f *File) setOwner(slot int, name string) {
	f.Slots[slot] = name
	if f.Next != nil {
		f.Next[slot] = ""
	}
}

// Settled returns the File that results when all moves are complete: joining nodes
// are up, slots have moved, and draining nodes without keys are removed. It does
// not change f.
func (f *File) Settled() *File {
	g := f.Clone()
	g.setDefaults()
	if g.Algo == Slots {
		g.Slots, g.Next = g.finalOwners(), nil
	}
	owns := formatRanges(g.Slots)
	for name, s := range g.Nodes {
		switch {
		case s.State == Joining:
			s.State = Up
			g.Nodes[name] = s
		case s.State == Draining && owns[name] == "":
			delete(g.Nodes, name)
		}
	}
	return g
}
