package drill

import (
	"fmt"
	"strings"
	"time"

	"github.com/doozer-store/doozer/drill/check"
)

// runData is the recorded data of a finished run.
type runData struct {
	ops      []check.Op
	segments []check.WatchSegment
	watched  []recording
	rev      int64 // final rev, on which the nodes agreed
	keptRevs int64 // number of revs that the nodes keep
	hasApps  bool  // there are sessions that the load does not use
	// trees holds the final files of each node, and histories its history.
	trees     map[string][]check.Event
	histories map[string][]check.Event
}

// porcupineLimit bounds the search for a linearizable order.
const porcupineLimit = 60 * time.Second

// runChecks runs the checks. holes lists revs that no watch recorded. If it is not empty, the
// recorded history is incomplete: runChecks returns no checks, and the run is invalid.
func (e *runData) runChecks() (checks []Check, holes []int64) {
	add := func(name string, err error, format string, args ...any) {
		c := Check{Name: name, OK: err == nil, Detail: fmt.Sprintf(format, args...)}
		if err != nil {
			c.Detail = err.Error()
		}
		checks = append(checks, c)
	}
	sessions, unsure := e.heartbeats()
	l, holes, err := check.Merge(e.segments, sessionGlob, sessions, unsure)
	if err == nil && len(holes) > 0 {
		return nil, holes
	}
	if err == nil && l.Rev() < e.rev {
		err = fmt.Errorf("the nodes are at rev %d, but the last recorded change is rev %d", e.rev, l.Rev())
	}
	add("one history", err, "%d changes up to rev %d, recorded at %d nodes", len(l.Log()), e.rev, len(e.trees))
	merged := err == nil
	start := time.Now()
	err = check.Linearizable(e.ops, porcupineLimit)
	add("linearizable", err, "%d operations on %d paths, decided in %v", len(e.ops), hotPaths+sessionWriters, time.Since(start).Round(time.Millisecond))
	if !merged {
		return checks, nil
	}
	add("serializable", check.Serializable(e.ops, l), "%d operations on all paths are consistent with the order of the log", len(e.ops))
	writes, unknown := 0, 0
	for _, o := range e.ops {
		if o.Writes() {
			writes++
			if o.Outcome == check.Unknown {
				unknown++
			}
		}
	}
	own := []string{hotDir, sessionDir}
	if e.hasApps {
		own = own[:1]
	}
	add("exactly once", check.ExactlyOnce(e.ops, l, own...), "%d writes, %d of unknown outcome: each was applied completely and once, or not at all", writes, unknown)
	add("answers", check.Answers(e.ops, l, e.recent()), "local reads, reads of past revs and failed conditions agree with the log")
	add("watches", e.watches(l), "%d watches", len(e.watched))
	add("equal nodes", e.equal(l), "%d nodes have the same files and the same history", len(e.trees))
	return checks, nil
}

// heartbeats is about the heartbeats of sessions, not those of Raft. It returns the session writes
// that succeeded, and the number of session writes whose outcome is unknown.
func (e *runData) heartbeats() (written []check.Event, unsure int) {
	for _, o := range e.ops {
		switch {
		case o.Kind != check.Write || !strings.HasPrefix(o.Path, sessionDir+"/"):
		case o.Outcome == check.OK:
			written = append(written, check.Event{Path: o.Path, Value: o.Value, Rev: o.Rev, ID: o.ID})
		case o.Outcome == check.Unknown:
			unsure++
		}
	}
	return written, unsure
}

// watches checks all recordings.
func (e *runData) watches(l *check.ChangeLog) error {
	var p check.Problems
	for _, w := range e.watched {
		err := w.err
		switch {
		case err != nil:
		case w.mirror:
			err = check.Mirror(w.Recording, l)
		default:
			err = check.Recorded(w.Recording, l, e.recent())
		}
		if err != nil {
			p = append(p, fmt.Sprintf("%s of %s from %d (snapshot %v): %v", w.who, w.Glob, w.From, w.Snapshot, err))
		}
	}
	if len(p) > 0 {
		return p
	}
	return nil
}

// equal compares the files and the history of each node with the committed log.
func (e *runData) equal(l *check.ChangeLog) error {
	var p check.Problems
	for name, files := range e.trees {
		if err := l.SameFiles("node "+name, everything, e.rev, files); err != nil {
			p = append(p, err.Error())
		}
	}
	for name, window := range e.histories {
		if err := l.SameHistory("node "+name, window, e.rev); err != nil {
			p = append(p, err.Error())
		}
	}
	if len(p) > 0 {
		return p
	}
	return nil
}

// recent returns the number of revs that all directories keep: the newest half of the history.
func (e *runData) recent() int64 { return max(1, e.keptRevs/2) }
