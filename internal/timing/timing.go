// Package timing derives all times of a session from its TTL: for the owner, for the
// guard that runs the owner's command, and for the clients that wait.
//
// With the default TTL, in seconds after an acknowledged heartbeat was sent:
//
//	 2.5   a guarded owner sends the next heartbeat   Interval
//	 5     any other owner sends it                   Interval
//	 8.5   the guard sends SIGTERM                    Lasts - Term
//	12.5   the guard sends SIGKILL                    Lasts - Kill
//	13.5   the owner's deadline                       Lasts
//	15.35  a waiter may delete the session            Expiry
//
// The times must satisfy two inequalities. The first keeps two clients from holding
// a lock at once, even if their clocks differ in speed:
//
//	Lasts / 0.95 < Expiry / 1.05
//
// The second lets a holder with the default TTL survive the loss of a node. In the
// worst case, the leader hangs just before it would acknowledge a heartbeat, and the
// election begins only when the client has left it:
//
//	MaxSilence + Election <= Outage
//	Outage = Lasts - Term - (Interval + Jitter + 2*Delay + Retry)
//
// TestSafetyInequality and TestSurvivalInequality in package liveness check them.
// The HTTP clients have their own formulas: Timing in clients/python/doozer/_timing.py,
// and sessionTimes in clients/js/src/session.js.
package timing

import "time"

// MaxSilence is the longest time for which a client waits for a silent node.
const MaxSilence = 2 * time.Second

// Election is the longest election that a holder with the default TTL must survive.
const Election = 3 * time.Second

// Times are the times that follow from a TTL.
type Times struct {
	// Interval is the time between two heartbeats. One may be sent up to Jitter
	// later, and a node may hold it for Delay, so that it shares a log entry with
	// others.
	Interval, Jitter, Delay time.Duration
	// Timeout limits a call to the store. It exceeds the time for which the client
	// stays at a silent node, so that the call can reach another one. Retry is the
	// pause after a call has failed.
	Timeout, Retry time.Duration
	// MaxRetry is the limit to which that pause grows while heartbeats are denied.
	MaxRetry time.Duration
	// Lasts is the time from sending a heartbeat to the deadline that it earns. The
	// rest of the TTL is the safety margin.
	Lasts time.Duration
	// Check is the interval at which the owner compares its clock with the deadline,
	// if it has no timer that continues while the machine is suspended.
	Check time.Duration
	// Term and Kill are the times before the deadline at which a command gets SIGTERM
	// and SIGKILL. They are zero without a guard.
	Term, Kill time.Duration

	// Poll is the interval at which a waiter reads the session file, and Expiry the
	// time without a change after which it deletes the file.
	Poll, Expiry time.Duration
	// Gap is the longest time between two successful reads that counts towards
	// Expiry. After a longer gap the wait restarts, because the owner may not have
	// reached the store either. An owner without a heartbeat for Gap counts as silent.
	Gap time.Duration
	// Notice is the time after a heartbeat within which any live owner completes the
	// next one. By then it has noticed if its file was deleted.
	Notice time.Duration
}

// Of returns the times of an ordinary session.
func Of(ttl time.Duration) Times {
	interval := ttl / 3
	margin := max(ttl/10, 250*time.Millisecond)
	return Times{
		Interval: interval,
		Delay:    interval / 10,
		Timeout:  max(ttl/2, 3*time.Second),
		Retry:    min(ttl/20, 250*time.Millisecond),
		MaxRetry: ttl / 20,
		Lasts:    ttl - margin,
		Check:    margin / 2,
		Poll:     ttl / 6,
		Expiry:   ttl + ttl/50 + 50*time.Millisecond,
		Gap:      ttl / 2,
		Notice:   interval*12/10 + 250*time.Millisecond,
	}
}

// Guarded returns the times of a session under which a guard runs commands. Stopping
// a command takes up to a third of the TTL, so heartbeats are twice as frequent.
func Guarded(ttl time.Duration) Times {
	t := Of(ttl)
	t.Interval, t.Delay = t.Interval/2, t.Delay/2
	t.Term, t.Kill = min(ttl/3, 5*time.Second), min(ttl/15, time.Second)
	return t
}

// InStep returns t for sessions that send their heartbeats at the same times of the
// wall clock. A heartbeat may wait for that time, and then needs little delay.
func (t Times) InStep() Times {
	t.Jitter, t.Delay = t.Interval/10, t.Interval/50
	return t
}

// Outage returns the longest time without service that a holder survives, whenever
// it begins. Delay counts twice, because the next node holds the heartbeat too.
func (t Times) Outage() time.Duration {
	return t.Lasts - t.Term - (t.Interval + t.Jitter + 2*t.Delay + t.Retry)
}
