package consensus

import "cmp"

// Limits bounds the resources of a node. Zero fields take the value in parentheses.
type Limits struct {
	// Pending is the maximum number of pending proposals (200,000). The same limit
	// applies separately to pending reads. Beyond it, requests fail with
	// ErrOverloaded.
	Pending int
	// PendingBytes bounds the total size of the pending commands (128 MiB). Beyond
	// it, proposals fail with ErrOverloaded. It also bounds the forwarded commands
	// that a leader queues.
	PendingBytes int64
	// CommandBytes is the maximum size of a command (9 MiB). Larger commands fail
	// with ErrTooLarge.
	CommandBytes int
	// EntryBytes is the size at which an entry is full (1 MiB). A larger command
	// gets a separate entry.
	EntryBytes int
	// UncommittedBytes bounds the uncommitted part of a leader's log (64 MiB).
	// Beyond it, proposals wait.
	UncommittedBytes uint64
	// InflightMessages and InflightBytes bound the unacknowledged messages from a
	// leader to one follower (512; 16 MiB). Beyond them, the leader sends it no
	// more entries.
	InflightMessages int
	InflightBytes    uint64
	// MessageBytes is the soft limit for one append message (1 MiB).
	MessageBytes uint64
	// WriteBytes is the size of one write to the log (2 MiB), rounded up to whole
	// messages. The remaining messages go into the next write.
	WriteBytes int
	// ApplyBytes bounds the committed entries in one job for the applier (16 MiB).
	ApplyBytes uint64
	// CatchUpBytes is the size up to which a leader keeps its log for followers
	// that load a snapshot (512 MiB). Beyond it, such a follower may need another
	// snapshot.
	CatchUpBytes int64
	// Pipeline is the number of uncommitted entries at which a leader holds further
	// commands back, to propose them in a larger batch (1). With a higher limit, or
	// if the leader waited only until entries are on its own disk, the batches
	// would be smaller and each command would cost more. A batch of EntryBytes does
	// not wait.
	Pipeline uint64
	// ReadBatches is the maximum number of read requests in flight (4). Reads that
	// arrive meanwhile share the next request.
	ReadBatches int
}

func (l Limits) withDefaults() Limits {
	l.Pending = cmp.Or(l.Pending, 200_000)
	l.PendingBytes = cmp.Or(l.PendingBytes, 128<<20)
	l.CommandBytes = cmp.Or(l.CommandBytes, 9<<20)
	l.EntryBytes = cmp.Or(l.EntryBytes, 1<<20)
	l.UncommittedBytes = cmp.Or(l.UncommittedBytes, 64<<20)
	l.InflightMessages = cmp.Or(l.InflightMessages, 512)
	l.InflightBytes = cmp.Or(l.InflightBytes, 16<<20)
	l.MessageBytes = cmp.Or(l.MessageBytes, 1<<20)
	l.WriteBytes = cmp.Or(l.WriteBytes, 2<<20)
	l.ApplyBytes = cmp.Or(l.ApplyBytes, 16<<20)
	l.CatchUpBytes = cmp.Or(l.CatchUpBytes, 512<<20)
	l.Pipeline = cmp.Or(l.Pipeline, 1)
	l.ReadBatches = cmp.Or(l.ReadBatches, 4)
	return l
}
