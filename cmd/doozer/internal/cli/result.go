package cli

import (
	"cmp"
	"fmt"
	"strconv"
)

// Result describes the writes of a verb.
type Result struct {
	// Revs are the revs of the verb's own transactions, in ascending order. People pass them to
	// undo, so a verb that has changed nothing has none.
	Revs []int64
	// Summary describes the change, or why nothing was changed. It is optional.
	Summary string
	// Undo is the command line that takes back the change. It follows a Summary.
	Undo string
	// JSON, if not nil, returns what to print instead of a RevsJSON with -o json.
	JSON func(RevsJSON) any
}

// RevsJSON has the fields that all results have with -o json.
type RevsJSON struct {
	Rev  int64   `json:"rev"` // the last of Revs, or 0
	Revs []int64 `json:"revs"`
}

// PrintResult prints the summary on stderr, and the last rev on stdout. If printing fails, the
// error still reports that the write succeeded.
func (e *Env) PrintResult(r Result) error {
	revs := RevsJSON{Revs: []int64{}}
	if len(r.Revs) > 0 {
		revs = RevsJSON{r.Revs[len(r.Revs)-1], r.Revs}
		e.ChangeMade = fmt.Sprintf("the change was made, at rev %d", revs.Rev)
	}
	switch {
	case len(r.Revs) == 0:
		e.Warn(cmp.Or(r.Summary, NothingToChange))
	case r.Summary != "" && r.Undo != "":
		e.Warn(r.Summary + "; to undo this, run: " + r.Undo)
	case r.Summary != "":
		e.Warn(r.Summary)
	}
	switch {
	case e.Format == FormatJSON && r.JSON != nil:
		return PrintJSON(e.Stdout, r.JSON(revs))
	case e.Format == FormatJSON, len(r.Revs) > 0:
		return e.Print(strconv.FormatInt(revs.Rev, 10), revs)
	}
	return nil
}

// NothingToChange is the default summary of a Result without revs. A verb whose empty output
// means "no difference" only warns with it.
const NothingToChange = "nothing to change"

// PrintRev prints the result of a single write.
func (e *Env) PrintRev(rev int64) error { return e.PrintResult(Result{Revs: []int64{rev}}) }
