package firedrill

import "time"

// Limits of a fire drill, and what happens when they are reached.
const (
	// versionTimeout limits the call that checks whether a program is doozerd.
	versionTimeout = 30 * time.Second

	// maxDrillsASecond limits the number of reports that can be started within a
	// second in the same directory. Further drills are rejected.
	maxDrillsASecond = 100
)
