package consensus

import (
	"io"

	"go.etcd.io/raft/v3/raftpb"
)

// Log is the Raft log on disk; consensus/wal implements it. Its reading methods are
// those of raft.Storage and may be called concurrently with any other method. Only
// the writer calls Append and Reset. An error from either of them is final.
type Log interface {
	// HardState returns the last stored term, vote and commit index, or nil if
	// nothing was stored.
	HardState() *raftpb.HardState
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	Term(index uint64) (uint64, error)
	Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error)
	// Append stores hs, unless it is nil, and entries. The new entries replace all
	// stored ones from their first index on. With sync, Append returns when
	// everything is on disk.
	Append(hs *raftpb.HardState, entries []*raftpb.Entry, sync bool) error
	// Reset empties the log, which then continues after index.
	Reset(index, term uint64, hs *raftpb.HardState) error
	// Compact allows the log to drop the entries up to index.
	Compact(index, term uint64) error
	// Size returns the size on disk in bytes.
	Size() int64
}

// Transport carries messages to peers. Its methods do not block.
type Transport interface {
	// Send sends messages in order, or drops them. It may keep the messages, but
	// not the slice. After each MsgSnap, Node.SnapshotSent must be called, even if
	// sending failed: until then, raft sends the receiver nothing else.
	Send(msgs []*raftpb.Message)
	// Forward sends commands to the leader of term. Commands on one connection keep
	// their order. If Forward returns false, the commands were not sent and will
	// not be. If it returns true, they may still be lost. After a connection is
	// lost, Node.PeerUp must be called once there is a new one.
	Forward(to, term uint64, group []byte) bool
	// Connected reports whether there is a connection to the peer.
	Connected(id uint64) bool
}

// Meta describes the last log entry that a state contains, and the members at its
// index.
type Meta struct {
	Index, Term uint64
	ConfState   *raftpb.ConfState
}

// StateMachine is the state to which commands are applied.
type StateMachine interface {
	// Apply applies the commands of the entry at index in order, and puts the
	// result of each one into results, for its proposer. now is the leader's clock
	// when it proposed the entry, in nanoseconds since 1970. Only the applier calls
	// Apply. The commands alias the entry.
	Apply(index uint64, now int64, commands [][]byte, results []any)
	// Checkpoint captures the state between two calls to Apply, without copying it.
	// It returns a function that makes this state durable together with m. These
	// functions are called on another goroutine, one at a time. An error other than
	// ErrDamaged makes the node fail. If a snapshot was installed before the call, the
	// function must do nothing, since the durable state is newer.
	Checkpoint(m Meta) func() error
	// OpenSnapshot opens a stream of the last durable checkpoint.
	OpenSnapshot() (Meta, io.ReadCloser, error)
	// StageSnapshot reads such a stream into durable storage beside the current
	// state. install durably replaces the current state with the staged one, while
	// nothing is applied; discard deletes the staged one. One of the two is called.
	StageSnapshot(m Meta, r io.Reader) (install func() error, discard func(), err error)
}
