package consensus

import "errors"

var (
	// ErrStopped is returned when the node is stopping. Nothing was done.
	ErrStopped = errors.New("node is stopping")
	// ErrOverloaded is returned when too many requests are pending (Limits.Pending,
	// Limits.PendingBytes). Nothing was done.
	ErrOverloaded = errors.New("too many pending requests")
	// ErrTooLarge is returned for a command larger than Limits.CommandBytes.
	// Nothing was done.
	ErrTooLarge = errors.New("command is too large")
	// ErrDeadline is returned when the deadline passed before a command could be submitted to a
	// leader, or before a majority confirmed a read and this node applied its index. Nothing was
	// done.
	ErrDeadline = errors.New("no majority of the cluster responded in time")
	// ErrUnknown is returned when a command was submitted to a leader and the node
	// can't know whether the command was or will be applied.
	ErrUnknown = errors.New("outcome unknown")
	// ErrNoLeader is returned by TransferLeadership when no peer can take over, and
	// by Change when the leader would be demoted and no other voter can
	// lead.
	ErrNoLeader = errors.New("no other node can lead")
	// ErrNotLeader is returned for a membership change on a node that does not
	// lead, or no longer leads. Nothing was done.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrChanging is returned while another membership change is in progress, or
	// may be. Nothing was done.
	ErrChanging = errors.New("another membership change is in progress")
	// ErrBadChange is wrapped by the error for a change that does not fit the
	// members. Nothing was done.
	ErrBadChange = errors.New("invalid membership change")
	// ErrInvalidMessage is wrapped by the errors for rejected messages from peers.
	ErrInvalidMessage = errors.New("invalid message from a peer")
	// ErrNewerFormat means that a newer version wrote a log entry or a command. It
	// makes the node fail: if the node skipped the entry, its state would differ
	// from the state of newer nodes.
	ErrNewerFormat = errors.New("it was written by a newer version")
	// ErrDamaged is wrapped by the error of a checkpoint that has met damage in the
	// previous one. The node continues, but makes no checkpoint until Node.Repair.
	ErrDamaged = errors.New("the checkpoint needs a repair")
	// ErrMissingEntries is reported when a peer proves that this node once had entries
	// that are now missing: its disk lost synced data.
	ErrMissingEntries = errors.New("this node has lost log entries it had acknowledged")
	// ErrLogsDiverged is reported when a leader's log differs from the entries that
	// this node has applied. A majority has lost committed entries, and the
	// leader's new entries must not be appended to this node's log.
	ErrLogsDiverged = errors.New("the cluster has lost log entries that this node has")
	// ErrInconsistent is wrapped by the error of Open if the log and the checkpoint don't
	// fit together.
	ErrInconsistent = errors.New("the data is damaged")
)
