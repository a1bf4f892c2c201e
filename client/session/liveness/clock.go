package liveness

import "time"

// inBubble reports whether the caller runs in a testing/synctest bubble, whose time
// is not the machine's. In a bubble the machine's clock would never reach a
// deadline, and waiting for a process would stop the bubble's time.
//
// Only there does time.Now lack a monotonic reading, apart from dates after 2156. Go
// does not promise this, so TestBubbleTime and TestMachineTime check it.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0) && now.Year() < 2157
}
