package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/runslot"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

const (
	// provingTime is the time for which a command must run after a failure, until it counts as working.
	provingTime = time.Minute
	// deployTime is the time in which a slot that is new, or was released, should get a machine.
	deployTime = time.Minute
)

// Run is a command of which 'doozer run' keeps Count copies running.
type Run struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
	// Working is the number of copies that have a live machine, and have not just failed.
	Working int `json:"working"`
	// Stopped means that it has no live machine, and that the last one to write a slot was stopped on purpose.
	Stopped bool `json:"stopped,omitempty"`
	// Faults describes the slots that don't work. It is empty unless the run is a problem.
	Faults []string `json:"faults,omitempty"`
	// Rows are the slots in order, followed by the standby machines in order.
	Rows []RunRow `json:"-"`
}

// RunRow is a slot or a standby machine.
type RunRow struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
	// Slot is 0 for a standby machine.
	Slot int `json:"slot"`
	// State is starting, running, backoff (before a restart), free, standby or
	// dead. Dead means that the session was closed or has sent no heartbeat for
	// longer than its TTL, and that no other machine has taken over yet.
	State string `json:"state"`
	Host  string `json:"host,omitempty"`
	// Pid is the process id of the command, and Supervisor that of 'doozer run'.
	Pid        int    `json:"pid,omitempty"`
	Supervisor int    `json:"supervisor_pid,omitempty"`
	Who        string `json:"who,omitempty"`
	Why        string `json:"why,omitempty"`
	Token      int64  `json:"token,omitempty"`
	Session    string `json:"session,omitempty"`
	// Since is the time at which the state began, by the store's clock.
	Since    string `json:"since,omitempty"`
	Restarts int    `json:"restarts"`
	// LastExit is the last known exit status.
	LastExit *int   `json:"last_exit,omitempty"`
	BeatMs   *int64 `json:"beat_age_ms,omitempty"`

	file runslot.Slot
}

const stateStandby = "standby"

// Runs returns the runs with the given name and below it, or all if name is empty.
func (ps *PinnedStore) Runs(ctx context.Context, name string) (runs []Run, err error) {
	var locks []Lock
	if name == "" {
		locks, err = ps.allLocks(ctx)
	} else {
		locks, err = ps.Locks(ctx, name)
	}
	locks = slices.DeleteFunc(locks, func(l Lock) bool { return l.Conf.Mode != runslot.Mode })
	if err != nil || len(locks) == 0 {
		return nil, err
	}
	slots, err := runslot.ReadAll(ctx, ps, name)
	if err != nil {
		return nil, err
	}
	for _, l := range locks {
		r := Run{Name: l.Name, Count: min(l.Conf.Limit, lockqueue.MaxLimit)}
		r.addRows(l.Entries, slots[l.Name])
		r.judge(l.Entries, ps.now)
		runs = append(runs, r)
	}
	return runs, nil
}

func (r *Run) addRows(entries []LockEntry, slots []runslot.Slot) {
	withoutSlot := map[string]LockEntry{}
	for _, e := range entries {
		withoutSlot[e.Path] = e
	}
	for _, s := range allSlots(slots, r.Count) {
		row := RunRow{Name: r.Name, Count: r.Count, State: runslot.Free}
		if e, isHeld := withoutSlot[s.Entry]; isHeld {
			delete(withoutSlot, e.Path)
			row = r.rowOf(e, s.State)
			row.Pid = s.Pid
		} else if s.Number > r.Count {
			continue // left over from a larger count
		}
		row.file = s
		row.Host = cmp.Or(row.Host, s.Host)
		row.Slot = s.Number
		row.Since = stamp(s.Since)
		row.Restarts = s.Restarts
		row.LastExit = s.Exit
		r.Rows = append(r.Rows, row)
	}
	for _, e := range entries {
		if _, ok := withoutSlot[e.Path]; ok {
			r.Rows = append(r.Rows, r.rowOf(e, stateStandby))
		}
	}
}

// rowOf returns the row of a machine, which has the given state unless it is dead.
func (r *Run) rowOf(e LockEntry, state string) RunRow {
	row := RunRow{
		Name: r.Name, Count: r.Count, State: state, Host: e.Host, Supervisor: e.Pid, Who: e.Who, Why: e.Why,
		Token: e.Token, Session: e.Session, Since: e.Since,
	}
	if e.State == StateDead {
		row.State = StateDead
	}
	if e.SessionRev != 0 {
		row.BeatMs = &e.BeatMs
	}
	return row
}

// allSlots returns the slots from 1 to count, whether or not they have a file, and
// higher slots that have a file.
func allSlots(slots []runslot.Slot, count int) []runslot.Slot {
	all := make([]runslot.Slot, count)
	for i := range all {
		all[i].Number = i + 1
	}
	for _, s := range slots {
		if s.Number <= count {
			all[s.Number-1] = s
		} else {
			all = append(all, s)
		}
	}
	return all
}

// judge sets the verdict. An empty slot is no fault while a machine can be expected: a standby takes
// over by itself, and a deploy gets deployTime.
func (r *Run) judge(entries []LockEntry, now time.Time) {
	isStarting := len(entries) > 0 && !slices.ContainsFunc(entries, func(e LockEntry) bool { return now.Sub(e.joined) >= deployTime })
	var standbys, empty, expected int
	var faults []string
	var newest RunRow
	for _, row := range r.Rows {
		s := &row.file
		isLive := row.State != runslot.Free && row.State != StateDead
		if s.Rev > newest.file.Rev {
			newest = row
		}
		wasJustReleased := (row.isUnused() || s.State == runslot.Lost) && now.Sub(s.Since) < deployTime
		switch {
		case row.State == stateStandby:
			standbys++
		case isLive && isFailing(s, now):
			faults = append(faults, fmt.Sprintf("slot %d on %s: the command has exited with status %d", s.Number, row.Host, *s.Exit))
		case isLive:
			r.Working++
		case s.Number == 0 || s.Number > r.Count: // a dead machine of which nothing is owed
		case wasJustReleased, row.isUnused() && isStarting:
			expected++
		default:
			empty++
			fault := fmt.Sprintf("slot %d has no machine", s.Number)
			if row.Host != "" {
				fault += "; the last one was " + row.Host
			}
			faults = append(faults, fault)
		}
	}
	r.Stopped = newest.isUnused() && !slices.ContainsFunc(entries, func(e LockEntry) bool { return e.State != StateDead })
	if !r.Stopped && r.Working+expected+min(standbys, empty) < r.Count {
		r.Faults = faults[:min(len(faults), maxEntries)]
	}
}

// isUnused reports whether a slot has never had a machine, or its last one was stopped. A machine that
// is stopped while it claims a slot only removes its entry, because it doesn't know that it has the slot.
func (row *RunRow) isUnused() bool {
	s := &row.file
	return s.Rev == 0 || s.State == runslot.Stopped || s.State == runslot.Starting && row.State == runslot.Free
}

// isFailing reports whether the holder's command has failed, and has not run for provingTime since.
// Before the first restart, the exit status in the slot belongs to an earlier holder. Just after a
// node's outage, now is the start of that outage, which can be long before the restart.
func isFailing(s *runslot.Slot, now time.Time) bool {
	hasFailed := s.Exit != nil && *s.Exit != 0
	return hasFailed && (s.State == runslot.Backoff || s.Restarts > 0 && now.Sub(s.Since).Abs() < provingTime)
}

func (ps *PinnedStore) runProblems(ctx context.Context) (found []Problem, err error) {
	runs, err := ps.Runs(ctx, "")
	for _, r := range runs {
		if len(r.Faults) == 0 {
			continue
		}
		found = append(found, Problem{
			Name: r.Name, Title: fmt.Sprintf("The run %s has %s instead of %d", r.Name, count(r.Working, "working command"), r.Count),
			Details: r.Faults, Command: []string{"run", "--list", r.Name},
			Advice:       "Fix a command that fails, and start 'doozer run' where it is missing. Its log has the cause.",
			Alternatives: or("If the run is retired, stop it on all machines, and delete its slots", "del", "-r", ps.dirToRetire(&r)),
		})
	}
	return found, err
}

// dirToRetire returns the directory whose deletion retires a run. That of its lock is safer, because del
// refuses it while a machine holds a slot. But it may contain other locks, or the entry of a dead machine,
// which only that machine's identity may delete.
func (ps *PinnedStore) dirToRetire(r *Run) string {
	hasOtherLocks := slices.ContainsFunc(ps.locks, func(l Lock) bool { return strings.HasPrefix(l.Name, r.Name+"/") })
	if hasOtherLocks || slices.ContainsFunc(r.Rows, func(row RunRow) bool { return row.State == StateDead }) {
		return lockqueue.ValuePath(r.Name)
	}
	return livestate.LockDir + r.Name
}
