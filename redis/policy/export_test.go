package policy

// The simulation is in package policy_test, because it uses package position, which imports
// this one.

const (
	Forever     = forever
	RestoreRise = 1_000_000_000 // the least that a restore adds to all revs
)

var (
	Locate      = locate
	SteppedDown = steppedDown
	Successor   = (*Situation).successor
)
