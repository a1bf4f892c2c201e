package check

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"
)

// Kind is the kind of an operation.
type Kind int

const (
	// Read reads a file.
	Read Kind = iota
	// Write sets a file without a condition.
	Write
	// CAS sets a file if it is unchanged since If. An If of 0 means that the file
	// must not exist.
	CAS
	// Del deletes a file if it is unchanged since If. An If of 0 accepts any
	// existing file.
	Del
	// Txn applies all Parts or none.
	Txn
	// List reads all files that match the glob in Path into Files, at rev At. An At
	// of 0 means the current rev.
	List
	// Local reads a file from the state of one node, which may be stale.
	Local
)

var kindNames = [...]string{"get", "set", "cas", "del", "txn", "list", "local get"}

func (k Kind) String() string { return kindNames[k] }

// Outcome is the outcome that the caller observed.
type Outcome int

const (
	// OK means success. A read of a missing file is OK with Rev 0.
	OK Outcome = iota
	// Mismatch means that a condition failed. Rev is the file's current rev, or 0
	// if it is missing.
	Mismatch
	// Unknown means that the write may have been applied, or may be applied later.
	Unknown
	// Failed means that the operation had no effect.
	Failed
	// TooLate means that the requested rev is older than the history, which begins
	// at Rev.
	TooLate
)

func (o Outcome) String() string {
	return [...]string{"ok", "mismatch", "unknown", "failed", "too late"}[o]
}

// Op is one call and its outcome. No two writes of a history may have the same
// Value.
type Op struct {
	Client  int // the caller; it makes one call at a time
	Kind    Kind
	Path    string
	Value   string // written or read
	If      int64  // CAS and Del only
	Rev     int64
	Outcome Outcome
	Err     string // the error, unless the outcome is OK, Mismatch or TooLate
	// ID is the message of all changes of a write. It is unique to the write.
	ID    string
	At    int64   // List only; 0: the current rev
	Files []Event // List only
	Parts []Part  // Txn only
	Index int     // Txn only: the part whose condition failed
	// MaxDelay is the time for which a Write may wait for others, as a heartbeat does.
	MaxDelay time.Duration
	// Call and Return are times since the start of the history, from a monotonic
	// clock.
	Call, Return time.Duration
}

// Part is the condition on one path of a transaction, the change to it, or both.
type Part struct {
	Path    string
	Missing bool  // condition: the file does not exist
	If      int64 // condition: the file is unchanged since If; 0: none
	Set     bool  // change: Value is written
	Del     bool  // change: the file is deleted
	Value   string
}

// hasCondition reports whether the part has a condition.
func (p Part) hasCondition() bool { return p.Missing || p.If != 0 }

// Writes reports whether the operation is a write.
func (o Op) Writes() bool {
	return o.Kind == Write || o.Kind == CAS || o.Kind == Del || o.Kind == Txn
}

func (o Op) String() string {
	what := fmt.Sprintf("%s %s %q", o.Kind, o.Path, clip(o.Value))
	switch {
	case o.Kind == CAS || o.Kind == Del && o.If != 0:
		what = fmt.Sprintf("%s if %d %s %q", o.Kind, o.If, o.Path, clip(o.Value))
	case o.Kind == Txn:
		what = fmt.Sprintf("txn %v", o.Parts)
	case o.Kind == List:
		what = fmt.Sprintf("list %s at %d: %d files", o.Path, o.At, len(o.Files))
	}
	if o.ID != "" {
		what += " as " + o.ID
	}
	s := fmt.Sprintf("caller %d %s: %s rev %d [%v, %v]",
		o.Client, what, o.Outcome, o.Rev, o.Call.Round(time.Microsecond), o.Return.Round(time.Microsecond))
	if o.Err != "" {
		s += " " + o.Err
	}
	return s
}

func clip(s string) string {
	if len(s) > 40 {
		return s[:40] + "…"
	}
	return s
}

const maxRev = int64(math.MaxInt64)

// Event is one change, as the store reports it.
type Event struct {
	Path  string
	Value string
	Rev   int64
	Del   bool
	// ID is the message of the change.
	ID string
}

func (e Event) String() string {
	if e.Del {
		return fmt.Sprintf("rev %d del %s", e.Rev, e.Path)
	}
	return fmt.Sprintf("rev %d set %s %q", e.Rev, e.Path, clip(e.Value))
}

// Tree returns the files at rev by replaying a log that begins with an empty store.
func Tree(log []Event, rev int64) map[string]Event {
	tree := map[string]Event{}
	for _, e := range log {
		switch {
		case e.Rev > rev:
			return tree
		case e.Del:
			delete(tree, e.Path)
		default:
			tree[e.Path] = e
		}
	}
	return tree
}

// History records operations of concurrent callers.
type History struct {
	start time.Time

	mu  sync.Mutex
	ops []Op // guarded by mu
}

// NewHistory returns an empty history that starts now.
func NewHistory() *History { return &History{start: time.Now()} }

// Now returns the time since the start of the history.
func (h *History) Now() time.Duration { return time.Since(h.start) }

// Add records an operation that has returned or timed out.
func (h *History) Add(o Op) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, o)
}

// Ops returns the recorded operations in the order in which they returned.
func (h *History) Ops() []Op {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Op(nil), h.ops...)
}

// maxProblems limits the number of problems in an error message.
const maxProblems = 10

// Problems lists the violations that a checker found, one sentence each.
type Problems []string

func (p Problems) Error() string {
	shown := p
	if len(p) > maxProblems {
		shown = append(append(Problems{}, p[:maxProblems]...), fmt.Sprintf("and %d more", len(p)-maxProblems))
	}
	return strings.Join(shown, "\n")
}

func (p *Problems) addf(format string, args ...any) {
	*p = append(*p, fmt.Sprintf(format, args...))
}

// err returns p as an error, or nil if p is empty.
func (p Problems) err() error {
	if len(p) == 0 {
		return nil
	}
	return p
}

// WidestGap returns the longest period between from and to without a successful
// write, and its start.
func WidestGap(ops []Op, from, to time.Duration) (began, gap time.Duration) {
	var at []time.Duration
	for _, o := range ops {
		if o.Outcome == OK && o.Writes() && o.Return >= from && o.Return <= to {
			at = append(at, o.Return)
		}
	}
	slices.Sort(at)
	last := from
	for _, t := range append(at, to) {
		if t-last > gap {
			began, gap = last, t-last
		}
		last = t
	}
	return began, gap
}
