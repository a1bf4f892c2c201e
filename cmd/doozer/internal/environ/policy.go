package environ

import (
	"cmp"
	"fmt"

	"github.com/doozer-store/doozer/client/rollout"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// policy decides when the program is restarted, and what the instance reports. It does no I/O.
//
// Its rule is: an instance holds the lock, or waits for it, until its program has proved the stored
// settings, and the lock's memo says so. So a change that fails goes no further.
type policy struct {
	program   ladder    // as the supervisor has last described it
	proved    settings  // the last ones that the program has proved
	inMemo    variables // those that the memo was last known to name
	forgotten int       // the program's failures up to this number no longer count
}

// turnState describes the instance's turn.
type turnState struct {
	isRequested, isHeld bool
	memo                rollout.Memo // what the lock has
	reason              string       // the failure that the lock's note shows
}

// A decision is one step of the updater, which carries out the fields in their order.
type decision struct {
	memo   *rollout.Memo  // to leave in the lock, with the reason of the report; nil if it is up to date
	report rollout.Report // to complete and publish
	// At most one of these is set.
	endTurn, requestTurn, restart bool
}

// decide returns the next policy, and the step that the rule demands. If the turn is held, stored
// must have been read after it began.
func (p policy) decide(stored settings, turn turnState) (policy, decision) {
	running := p.program.running()
	if p.program.isHealthy() && !p.proved.has(running.variables) {
		p.proved = running
	}
	if p.proved.has(stored.variables) { // no earlier change is left to undo
		p.proved = stored
	}
	state, reason := p.stateWith(stored, turn.isHeld)
	isCurrent := state == rollout.Current
	if isCurrent {
		p.forgotten = p.program.failures
	}
	d := decision{report: rollout.Report{State: state, Reason: reason, Proved: p.proved.rev, Written: p.proved.written}}
	if state == rollout.Failed && stored.unusable == nil && !p.program.isHealthy() {
		d.report.Proved = 0 // no settings work here, so rollout must name no undo
	}
	memo := rollout.Memo{Proved: cmp.Or(p.proved.rev, turn.memo.Proved)}
	if p.hasFailed(stored) {
		memo.Failed = p.program.failed.rev
	}
	if turn.isHeld && (isCurrent || reason != turn.reason || memo.Failed > turn.memo.Failed) {
		d.memo = &memo
	}
	runsThem := stored.has(running.variables)
	switch {
	case isCurrent && (turn.isHeld || stored.has(p.inMemo)):
		d.endTurn = true
	case !turn.isRequested: // a start needs the lock only once it is current, to write the memo
		d.requestTurn = !runsThem || isCurrent
	case turn.isHeld: // a program that keeps exiting may need the very variables of its last run
		isLeftRunning := runsThem && p.program.phase == settled
		d.restart = stored.unusable == nil && !isLeftRunning && !p.hasFailed(stored)
	}
	return p, d
}

// hasFailed reports whether the program has failed with the stored settings, since they were written.
func (p policy) hasFailed(stored settings) bool {
	failed := p.program.failed
	return p.program.failures > p.forgotten && failed.has(stored.variables) && stored.written <= failed.rev
}

// stateWith returns the relation of the program to the stored settings, and the reason of a failure.
func (p policy) stateWith(stored settings, hasTurn bool) (_ rollout.State, reason string) {
	l := p.program
	runsThem, hasFailed := stored.has(l.running().variables), p.hasFailed(stored)
	switch {
	case stored.unusable != nil:
		return rollout.Failed, cli.ErrorText(stored.unusable)
	case runsThem && l.isHealthy():
		return rollout.Current, ""
	case runsThem && l.checkErr != nil:
		return rollout.Failed, fmt.Sprintf("%s runs, but is not healthy (%v)", l.name, l.checkErr)
	case hasFailed && (l.isHealthy() || l.bothHaveFailed):
		return rollout.Failed, l.reason
	case hasFailed && l.checkErr != nil:
		return rollout.Failed, l.reason + ", and the check fails with its previous variables too"
	case hasFailed, runsThem, hasTurn: // only the run with the previous settings shows what is at fault
		return rollout.Starting, ""
	}
	return rollout.Waiting, ""
}
