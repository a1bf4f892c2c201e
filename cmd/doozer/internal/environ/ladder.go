package environ

import "fmt"

// A ladder is the state of the program. Its methods decide which settings the program gets next,
// and do no I/O. Most return the next ladder and a warning, which may be empty.
//
// A start and a change both try the wanted settings, and then the previous ones. If both fail, a
// start ends, and leaves the next try to a service manager. A change repeats both after a pause.
type ladder struct {
	name             string   // of the program
	wanted, previous settings // previous is zero if a start can't go back
	isStart          bool
	rung             rung
	phase            phase

	checkErr       error    // the failure of --check, for a program that has settled all the same
	wasRejected    bool     // the wanted settings have failed --check, and not by an exit
	bothHaveFailed bool     // there was a pause, and the previous settings have not passed since
	failed         settings // those of the last failure; zero after a recovery
	reason         string   // of that failure
	failures       int      // counts the failures
}

// A rung names the settings of the latest run.
type rung int

const (
	onWanted rung = iota
	onPrevious
	onWantedAgain // the last resort of a start
)

// A phase names the supervisor's next task with the latest run.
type phase int

const (
	trying   phase = iota // start it, and wait for its outcome
	settled               // leave it running until a change
	stopping              // stop it, and then try the wanted settings
	pausing               // wait, and then try the wanted settings
	ended                 // exit
)

// An outcome is the end of the phase trying.
type outcome int

const (
	passed    outcome = iota // the program has proved its settings
	unhealthy                // it fails --check, and still runs
	rejected                 // it has failed --check, and was stopped; see mustPass
	crashed                  // it has exited with an error
	finished                 // it has exited with 0
)

// running returns the settings of the latest run.
func (l ladder) running() settings {
	if l.rung == onPrevious {
		return l.previous
	}
	return l.wanted
}

// isHealthy reports whether the program has proved the settings with which it runs.
func (l ladder) isHealthy() bool { return l.phase == settled && l.checkErr == nil }

// mustPass reports whether a run that fails --check is stopped, because other settings remain to
// try. Otherwise an unhealthy program is better than none.
func (l ladder) mustPass() bool {
	if l.rung == onWanted {
		return l.previous.variables != nil && !l.previous.has(l.wanted.variables)
	}
	// The check may fail everywhere until all instances have the change. A restart must deliver it.
	return l.rung == onPrevious && l.isStart && l.wasRejected
}

// endTry records the outcome of a run. cause is nil only if it has passed.
func (l ladder) endTry(o outcome, cause error) (_ ladder, warning string) {
	changed := l.previous.variables.differences(l.wanted.variables)
	switch {
	case o == passed && l.rung == onPrevious && l.bothHaveFailed:
		// A database may have come back just after the wanted settings have failed.
		l.phase, l.bothHaveFailed = stopping, false
		warning = l.name + " runs again, so it gets the changes once more"
	case o == passed:
		l.phase = settled
	case o == unhealthy:
		l.phase, l.checkErr = settled, cause
		warning = fmt.Sprintf("%s is not healthy (%v), but is left running", l.name, cause)
	case l.isStart && (!l.mustPass() || l.rung == onWanted && o == finished): // the latter is a short job
		l.phase = ended
	case !l.mustPass(): // something else is wrong, such as a database
		l.phase, l.bothHaveFailed = pausing, true
		reason := fmt.Sprintf("%s fails with its previous variables too (%v)", l.name, cause)
		if changed != "" {
			reason += ", after changes of " + changed
		}
		l.fail(reason)
	case l.rung == onWanted:
		l.rung, l.wasRejected = onPrevious, o == rejected
		reason := fmt.Sprintf("%s has failed after changes of %s (%v)", l.name, changed, cause)
		if !l.bothHaveFailed { // otherwise that remains the failure
			l.fail(reason)
		}
		warning = reason + ", so it gets its previous variables"
	default:
		l.rung = onWantedAgain
		warning = fmt.Sprintf("%s fails with those too (%v), so it gets the stored ones", l.name, cause)
	}
	return l, warning
}

func (l *ladder) fail(reason string) { l.failed, l.reason, l.failures = l.wanted, reason, l.failures+1 }

// change begins a restart, in the phase settled or pausing. The program no longer counts as settled:
// an undo would otherwise end the turn, although the restart follows.
func (l ladder) change(next settings) (_ ladder, warning string) {
	if l.phase == settled {
		l.previous, l.bothHaveFailed = l.running(), false
		warning = "restarting " + l.name + " for changes of " + l.previous.variables.differences(next.variables)
	}
	l.wanted, l.isStart, l.checkErr = next, false, nil
	l.rung, l.phase = onPrevious, stopping
	return l, warning
}

// restart ends the phase stopping or pausing.
func (l ladder) restart() ladder {
	l.rung, l.phase = onWanted, trying
	return l
}

// heal records that a settled program has passed --check after all. Something else was wrong, so a
// change that has failed gets another try.
func (l ladder) heal() (_ ladder, warning string) {
	l.checkErr, l.failed = nil, settings{}
	return l, l.name + " is healthy now"
}
