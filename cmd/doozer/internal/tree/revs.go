package tree

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// Revs is a set of revs in ascending order.
type Revs []int64

// maxRevs is the size of the default history. ParseRevs rejects more, so that a mistyped range
// can't exhaust the memory.
const maxRevs = 100_000

// ParseRevs parses arguments such as "7" and "9-12".
func ParseRevs(args []string) (Revs, error) {
	var revs Revs
	for _, arg := range args {
		from, to, isRange := strings.Cut(arg, "-")
		if !isRange {
			to = from
		}
		first, errFirst := strconv.ParseInt(from, 10, 64)
		last, errLast := strconv.ParseInt(to, 10, 64)
		if errors.Join(errFirst, errLast) != nil || first < 1 || last < first {
			return nil, fmt.Errorf("%q is not a rev such as 120, or a range such as 120-125", arg)
		}
		if last-first >= int64(maxRevs-len(revs)) {
			return nil, fmt.Errorf("these are more than %d revs", maxRevs)
		}
		for i := range last - first + 1 {
			revs = append(revs, first+i)
		}
	}
	slices.Sort(revs)
	return slices.Compact(revs), nil
}

// Ranges yields the first and last rev of each run of consecutive revs.
func (r Revs) Ranges() iter.Seq2[int64, int64] {
	return func(yield func(first, last int64) bool) {
		start := 0
		for i, rev := range r {
			if i+1 < len(r) && r[i+1] == rev+1 {
				continue
			}
			if !yield(r[start], rev) {
				return
			}
			start = i + 1
		}
	}
}

// String returns the arguments for ParseRevs, separated by spaces.
func (r Revs) String() string {
	var words []string
	for first, last := range r.Ranges() {
		if first == last {
			words = append(words, fmt.Sprint(first))
		} else {
			words = append(words, fmt.Sprintf("%d-%d", first, last))
		}
	}
	return strings.Join(words, " ")
}

// UndoFlags are the flags of a printed undo.
type UndoFlags struct {
	Only []string
	Live bool
}

// String returns the flags for a shell, each after a space.
func (f UndoFlags) String() string {
	text := ""
	for _, path := range f.Only {
		text += " --only " + cli.ShellQuote(path)
	}
	if f.Live {
		text += " --live-state"
	}
	return text
}

// UndoCommand returns the command line that takes back the revs, or "" if r is empty.
func (r Revs) UndoCommand(env *cli.Env, flags UndoFlags) string {
	if len(r) == 0 {
		return ""
	}
	return fmt.Sprintf("%s undo %s%s", env.Invocation(), r, flags)
}

// Summary reports the number of changed files.
func (d Done) Summary() string {
	text := "changed " + cli.Count(d.Files, "file")
	if len(d.Revs) > 1 {
		text += fmt.Sprintf(" in several transactions, from rev %d on", d.Revs[0])
	}
	return text
}

// Result returns what to print for d. After several transactions, the last rev is only a part of
// the change, so it has a summary with the undo of all.
func (d Done) Result(env *cli.Env, flags UndoFlags) cli.Result {
	r := cli.Result{Revs: d.Revs, Undo: d.Revs.UndoCommand(env, flags)}
	if len(d.Revs) > 1 {
		r.Summary = d.Summary()
	}
	return r
}

// WithUndo adds undo, a result of UndoCommand, to the error that Done.Stopped has made of cause.
func WithUndo(stopped, cause error, undo string) error {
	if undo == "" {
		return stopped
	}
	how := "run"
	if errors.Is(cause, client.ErrUnknownOutcome) {
		how = "look in 'doozer log' for one more rev, and add it to"
	}
	return cli.Exit(cli.StatusError, fmt.Errorf("%v; to undo this, %s: %s", stopped, how, undo))
}
