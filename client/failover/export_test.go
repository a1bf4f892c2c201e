package failover

// The simulation is in package failover_test, because it uses package position, which imports
// this one.

const (
	Forever     = forever
	RestoreRise = restoreRise
)

var (
	Build       = build
	Locate      = (*View).locate
	SteppedDown = (*Register).steppedDown
	Successor   = (*Situation).successor
)
