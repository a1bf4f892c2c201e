package drill

import "time"

// Drill is a named test of a cluster under faults.
type Drill struct {
	Name    string
	Summary string // one line: the faults and the expected behavior
	// Missing describes what this machine lacks to run the drill, and how to get
	// it. It is empty if the drill can run.
	Missing string

	// steps inject the faults. Each step also defines how its fault is healed.
	steps []step
	// needs are the requirements on the machine.
	needs []requirement
	// setUp, if not nil, changes the settings of the cluster.
	setUp func(*clusterSettings)
}

// Options configures a series of runs. Zero values mean the defaults.
type Options struct {
	// Binary is the doozerd program to test.
	Binary string
	// Old is a doozerd program of another version. The upgrade drill needs it to
	// replace one version with the other, and is skipped without it.
	Old string
	// Dir is the directory for data and logs. It must be empty or not exist. If Dir
	// is "", Execute uses a temporary directory.
	Dir string
	// Nodes is 3 or 5. 0 means 3.
	Nodes int
	// Seed determines all random choices. 0 means a seed from the clock.
	Seed uint64
	// For is the total time for drills. After the last drill, the first one starts
	// again. 0 means to run each drill once.
	For time.Duration
	// Drills lists the names of the drills to run. Empty means all drills that this
	// machine can run.
	Drills []string
	// Keys gives keys to nodes and clients, so that connections are encrypted.
	// Encryption makes it impossible to drop individual replies, so the
	// lost-replies drill is skipped.
	Keys bool
	// Hold is the duration of faults. 0 means 1.2 s.
	Hold time.Duration
	// Keep keeps logs, data and history even if a run passes.
	Keep bool
	// MinRate is the minimum number of successful operations per second before the
	// first fault. 0 means 50. A run with a lower rate is invalid and repeated.
	MinRate float64
	// Log, if not nil, receives log messages, one line each.
	Log func(line string)
	// Progress, if not nil, is called several times a second. All calls are on one
	// goroutine.
	Progress func(Progress)
	// Finished, if not nil, is called after each run, on the same goroutine as
	// Progress.
	Finished func(Run)
}

// Progress is the current state of a series of runs.
type Progress struct {
	At     time.Duration // since the start of the series
	Drill  string        // current drill; empty before the first
	Fault  string        // current faults; empty if there are none
	Rate   float64       // successful operations per second, over the last second
	P99    time.Duration // their latency
	Outage time.Duration // time since the last successful write; 0 while writes succeed
	Runs   int           // drills finished
	Checks int           // checks passed
	Failed int           // checks failed
}

// Report is the result of a series of runs.
type Report struct {
	Version string // of doozerd
	Started time.Time
	Length  time.Duration
	Nodes   int
	Seed    uint64
	Runs    []Run
	Samples []Sample // of all runs, one per interval
	Skipped []Skip   // drills that this machine can't run
	Invalid []Skip   // attempts that proved nothing; all but a drill's last were repeated
	// Interrupted means that the series was canceled. The last drill may be incomplete
	// and have no checks.
	Interrupted bool
}

// Skip names a drill that was skipped or invalid, with the reason and, if possible,
// a remedy.
type Skip struct{ Drill, Why string }

// Run is the result of one run of a drill. Times are relative to the start of the
// report.
type Run struct {
	Drill string
	Seed  uint64 // of this run only

	From     time.Duration // start of the load
	Injected time.Duration // start of the first fault
	Healed   time.Duration // end of the last fault
	To       time.Duration // end of the checks
	Faults   []Fault
	// Outage is the longest time without a successful write.
	Outage time.Duration
	// Recovery is the time from Healed to the next successful write.
	Recovery time.Duration
	// Starting is the part of Recovery during which less than a majority of nodes
	// accepted connections. Processes were starting and reading their data.
	Starting time.Duration
	// OutageFrom is the start of Outage, or 0 if there was no outage.
	OutageFrom time.Duration
	// Before and During are the latencies of successful operations before and
	// during the faults.
	Before, During Latency

	OK      int // operations that got an answer, which may be a mismatch
	Unknown int // operations whose outcome is unknown
	Refused int // operations that failed without effect
	Checks  []Check
	// Nodes is the number of nodes.
	Nodes int
	// Dir contains the nodes' logs and data, and the history. It is empty if all
	// checks passed and Options.Keep was not set.
	Dir string
	// Snapshots is the number of snapshots that nodes installed.
	Snapshots int

	Watched int // changes that watches received
	Streams int // watches
	Resyncs int // times that a watch fell behind the history, and got a new snapshot
	TooLate int // watches that ended because they fell behind the history
}

// Passed reports whether all checks of the run passed.
func (r *Run) Passed() bool {
	for _, c := range r.Checks {
		if !c.OK {
			return false
		}
	}
	return len(r.Checks) > 0
}

// Fault is one injected fault.
type Fault struct {
	Kind     string // "kill"
	What     string // "kill -9 b (leader)"
	From, To time.Duration
}

// Latency holds the latencies of the operations in one part of a run.
type Latency struct{ P50, P99, Max time.Duration }

// Check is the result of one check.
type Check struct {
	Name   string // "linearizable", "watches", ...
	OK     bool
	Detail string // what was checked ("41,235 operations on 10 paths"), or the problem
}

// Sample holds the results of one interval.
type Sample struct {
	At       time.Duration // end of the interval
	OK       int           // successful operations
	Failed   int           // all other operations
	P50, P99 time.Duration
	Max      time.Duration
}
