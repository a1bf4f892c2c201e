package ring

import (
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// weightFlag is a weight; 0 means not given.
type weightFlag ring.Weight

func (w *weightFlag) String() string {
	if *w == 0 {
		return ""
	}
	return ring.Weight(*w).String()
}

func (w *weightFlag) Type() string { return "n" }

func (w *weightFlag) Set(s string) error {
	n, err := ring.ParseWeight(s)
	*w = weightFlag(n)
	return err
}

// check validates the arguments before any request is sent.
func (r *ringCall) check() error {
	if len(r.args) > 0 {
		if err := ring.CheckName(r.args[0]); err != nil {
			return cli.Usagef("member %q: %w", r.args[0], err)
		}
	}
	if (r.action.name == "add" || r.action.name == "addr") && strings.ContainsAny(r.args[1], "\r\n") {
		return cli.Usagef("address %q contains a line end: remove it, or convert a list with CR LF line ends", r.args[1])
	}
	if r.action.name == "weight" {
		if _, err := ring.ParseWeight(r.args[1]); err != nil {
			return cli.Usagef("%s: %w", r.args[1], err)
		}
	}
	if r.action.name == "take" && len(r.args) > 1 {
		err := ring.ParseRanges(r.args[1], ring.MaxSlots, func(int) error { return nil })
		if err != nil {
			return cli.AsUsage(err)
		}
	}
	return nil
}

func ringAdd(f *ringFlags, args []string) func(*ring.File) error {
	s := ring.Spec{Weight: ring.Weight(f.weight), Zone: f.zone}
	s.Addr, s.Ref = f.value(args[1])
	if f.warm {
		s.State = ring.Joining
	}
	return func(r *ring.File) error { return r.Add(args[0], s) }
}

// value returns arg as an address or, with --ref, as a reference.
func (f *ringFlags) value(arg string) (addr, ref string) {
	if f.ref {
		return "", arg
	}
	return arg, ""
}

func ringAddr(f *ringFlags, args []string) func(*ring.File) error {
	addr, ref := f.value(args[1])
	return func(r *ring.File) error { return r.SetValue(args[0], addr, ref) }
}

func ringWeight(f *ringFlags, args []string) func(*ring.File) error {
	return func(r *ring.File) error {
		w, err := ring.ParseWeight(args[1])
		if err != nil {
			return err
		}
		return r.SetWeight(args[0], w, f.warm)
	}
}

// ringNode returns the edit function of a change whose only argument is the node.
func ringNode(change func(*ring.File, string) error) func(*ringFlags, []string) func(*ring.File) error {
	return func(_ *ringFlags, args []string) func(*ring.File) error {
		return func(r *ring.File) error { return change(r, args[0]) }
	}
}

func ringTake(_ *ringFlags, args []string) func(*ring.File) error {
	ranges := ""
	if len(args) > 1 {
		ranges = args[1]
	}
	return func(r *ring.File) error { return r.Take(args[0], ranges) }
}

func ringBalance(f *ringFlags, _ []string) func(*ring.File) error {
	return func(r *ring.File) error { return r.Balance(f.warm) }
}

// slotWarning returns a warning if slots changed their owner without a take, or if
// a take named slots that were not moving to the node. Otherwise it returns "".
func (r *ringCall) slotWarning(before, after *ring.File) string {
	if before.Algo != ring.Slots {
		return ""
	}
	named := map[int]bool{}
	switch r.action.name {
	case "rm", "up":
		moved := ring.FormatRanges(before.Parts, func(i int) bool { return before.Slots[i] != after.Slots[i] && after.Slots[i] != "" })
		if moved != "" {
			return fmt.Sprintf("these slots changed their owner immediately, without a 'take' to confirm that the data was copied: %s", moved)
		}
	case "take":
		if len(r.args) < 2 {
			return ""
		}
		_ = ring.ParseRanges(r.args[1], before.Parts, func(i int) error {
			named[i] = true
			return nil
		})
		if left := ring.FormatRanges(before.Parts, func(i int) bool { return named[i] && after.Slots[i] != r.args[0] }); left != "" {
			return fmt.Sprintf("these slots were not moving to %s and keep their owners: %s", r.args[0], left)
		}
	}
	return ""
}
