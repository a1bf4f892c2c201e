package cli

import "time"

// Limits of one invocation, and what happens when they are reached.
const (
	// defaultTimeout limits a call when --timeout is not given. Verbs that use
	// WithUnbounded, such as wait and watch, then have no timeout.
	defaultTimeout = 10 * time.Second

	// MaxInput limits what is read from stdin or a script file. It is the size
	// limit of a command in the store. Larger input is rejected before anything is
	// sent.
	MaxInput = 8 << 20

	// tableRows limits the rows that a table buffers to compute the widths of its
	// columns. A longer table is aligned block by block.
	tableRows = 1000

	// defaultWidth is the number of columns of a terminal that reports none.
	defaultWidth = 80

	// completionTimeout limits how long the shell waits for paths or names. After that,
	// it completes nothing.
	completionTimeout = time.Second

	// maxCompletions limits the paths or names offered to the shell.
	maxCompletions = 200

	// maxKeyChecks limits the paths of one change that are compared with existing etcd keys,
	// which takes a few reads each. Of the others, only the form is checked.
	maxKeyChecks = 16

	// ChildGrace is the time between SIGTERM and SIGKILL for a command that has to
	// stop.
	ChildGrace = 5 * time.Second

	// RetryPause and MaxRetryPause are the first and the longest delay between
	// attempts to reach the store.
	RetryPause    = 250 * time.Millisecond
	MaxRetryPause = 5 * time.Second

	// waitNoticeDelay is the time after which a verb that waits for the store
	// prints the reason.
	waitNoticeDelay = time.Second

	// outageDelay is the time without a node after which a running verb prints the
	// reason. An election takes much less. During an outage, Monitor looks every outagePoll.
	outageDelay = 10 * time.Second
	outagePoll  = time.Second

	// progressEvery is the minimum time between updates of a progress line.
	progressEvery = 200 * time.Millisecond
)
