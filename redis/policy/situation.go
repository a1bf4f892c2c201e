package policy

import (
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// This file has the input and the output of Decide.

// RedisState is the state of a Redis as its agent sees it.
type RedisState struct {
	// Up reports that Redis responds.
	Up bool
	// Dead reports that its process has exited, or will not execute anything again.
	Dead bool
	// Hung reports that it has not responded for too long.
	Hung bool
	// Killable reports that its agent can kill a Hung process, and has not tried to yet.
	Killable bool
	// Slow has the same meaning as in a failover.Stat. If Redis is slow and not Up, the other
	// fields have its last known state.
	Slow bool
	// NoKillReason explains why a Redis that hangs can't be killed.
	NoKillReason string
	// KillForbidden reports that the operator has forbidden a kill, so the group waits for this
	// Redis.
	KillForbidden bool

	// RunID identifies the process. Each start of Redis has a new one.
	RunID string
	// Loading reports that Redis is loading its data.
	Loading bool
	// Killed reports that the process is Dead because this agent has killed it.
	Killed bool
	// Master reports that Redis is a master.
	Master bool
	// MasterAddr is the host:port from which a replica replicates.
	MasterAddr string
	// Fenced reports that no server can listen at MasterAddr, so that the data does not change.
	Fenced bool
	// HasBacklog reports that Redis keeps a backlog from which replicas can resume.
	HasBacklog bool
	// Link is the state of a replica's link to its master: "up", "down", or "sync" during a full
	// copy.
	Link string
	// ReplID is the current replication history.
	ReplID string
	// ReplID2 is the previous history, or "".
	ReplID2 string
	// Offset is the position of Redis in ReplID.
	Offset int64
	// SecondReplOffset is the offset before which ReplID is the same as ReplID2, or -1.
	SecondReplOffset int64
	// Keys is the number of keys in all databases.
	Keys int64
	// AOFEnabled reports that Redis writes an append-only file.
	AOFEnabled bool

	// The next five fields are copied to a failover.Bid, which explains them.
	Source         failover.Source
	DataInMemory   bool
	CopyIncomplete bool
	RecordedReplID string
	RecordedOffset int64

	// OnlyRecordedHistory reports that the previous process had no other data than the history
	// RecordedReplID.
	OnlyRecordedHistory bool
	// OrderlyStop reports that the previous process was a master, and accepted no write after
	// RecordedOffset.
	OrderlyStop bool
	// GateOpen reports that the agent's gate is open.
	GateOpen bool
	// ShuttingDown reports that Redis is shutting down. It accepts no writes, and exits when all
	// its replicas and the gate have all data or are disconnected.
	ShuttingDown bool
	// DiskError is the error with which Redis rejects writes because it can't save them to disk, or
	// "". A replica has it too: it would reject writes as a master. It is also set if writes must
	// be rejected because the agent can't write to its own directory.
	DiskError string
	// Problem explains why Redis can't become a master or a replica.
	Problem string
	// NotUpReason explains why Redis is not Up, if that is known.
	NotUpReason string
}

// SetRestarted sets Source to what Redis itself shows. The agent's record may have more about an
// append-only file.
func (rs *RedisState) SetRestarted(restarted bool) {
	switch {
	case !restarted:
		rs.Source = failover.SourceMemory
	case rs.AOFEnabled:
		rs.Source = failover.SourceUncheckedFile
	default:
		rs.Source = failover.SourceRDB
	}
}

// reasonKilled is the reason for a failover after the agent has killed its Redis.
const reasonKilled = "Redis did not respond, so its agent killed it"

// WhyUnusable explains why a Redis can't take part.
func (rs *RedisState) WhyUnusable() string {
	switch {
	case rs.Up && rs.Loading:
		return "Redis is loading its data"
	case rs.Up:
		return rs.Problem
	case rs.Killed:
		return reasonKilled
	case rs.Dead:
		return "the Redis process has exited"
	case rs.NotUpReason != "":
		return "Redis can't be used: " + rs.NotUpReason
	}
	return "Redis does not answer"
}

// Occupant says who answers at the master's address.
type Occupant int

// Occupants of an address. A slow answer leaves the occupant unchanged.
const (
	OccupantMaster Occupant = iota // the process in the register
	OccupantNone                   // connections fail
	OccupantOther                  // another process
)

// Situation is the input of an agent's decisions.
type Situation struct {
	// View is the state of the group in the store, as the agent last saw it.
	View failover.View
	// Name is the name of the agent's node.
	Name string
	// Session is the agent's current session, or empty if it has none.
	Session string
	// SessionValid reports that no other client can have deleted the session yet, or that all other
	// agents have promised to hold no election.
	SessionValid bool
	// SessionValidFor is the time for which the session itself has been valid without a break.
	SessionValidFor time.Duration
	// Local is the state of the agent's own Redis.
	Local RedisState
	// Occupant is the last finding of a replica's agent at the master's address.
	Occupant Occupant
	// LeftMasterAddr reports that the agent has fenced this process because of the Occupant, and
	// has not reconnected it. If it replicates from that address again, an operator has chosen
	// that.
	LeftMasterAddr bool
	// GateOffset is the offset in the register's history that the agent's last gate has
	// received. Zero means unknown.
	GateOffset int64
	// SinceEpoch is the time since the agent first saw the current register.
	SinceEpoch time.Duration
	// SinceBid is the time since it saw the first bid of this election. It is negative if there is
	// no bid.
	SinceBid time.Duration
	// SinceAutoFailover is the time since the last automatic failover.
	SinceAutoFailover time.Duration
	// PrevAgentExited reports that the previous agent of this node has exited, so this
	// agent may end the session of the previous one.
	PrevAgentExited bool
	// UniqueDataSaved reports that the agent has saved, in the current epoch, the data that
	// only this Redis may have.
	UniqueDataSaved bool
	// OldMasterShutOff reports that the previous master is known to reject writes.
	OldMasterShutOff bool
	// OldMasterAsked reports that the agent has asked it in this epoch to reject writes.
	OldMasterAsked bool
	// SwitchError explains why the switch of the current epoch failed.
	SwitchError string
	// SwitchFailed reports that a switch failed so recently that only an operator
	// should start another one.
	SwitchFailed bool
	// AgentStopping reports that the agent is shutting down.
	AgentStopping bool
	// BoundByPromise reports that the agent has promised not to replace the master for a while.
	BoundByPromise bool
	// Now is the time to write to the files, in Unix milliseconds.
	Now int64
}

// ActionKind is the kind of an Action.
type ActionKind string

// Kinds of actions. Those that write the register do it by compare-and-set, under
// the conditions in the Action.
const (
	// Idle does nothing until something changes or After has passed.
	Idle ActionKind = "idle"
	// CloseGate closes the gate.
	CloseGate ActionKind = "close the gate"
	// OpenGate opens the gate.
	OpenGate ActionKind = "open the gate"
	// WriteRegister writes Next.
	WriteRegister ActionKind = "write the register"
	// FreezeAndBid freezes the data of Redis and writes a bid.
	FreezeAndBid ActionKind = "freeze and bid"
	// Promote makes Redis a master with a backlog that does not accept writes yet.
	Promote ActionKind = "promote"
	// Replicate makes Redis a replica of Addr.
	Replicate ActionKind = "replicate"
	// Fence makes Redis a replica of no server.
	Fence ActionKind = "fence"
	// SaveUniqueData saves the data that only this Redis has, or may have.
	SaveUniqueData ActionKind = "save what is lost"
	// ShutOffOldMaster starts a request to the Redis of the lost master, at Addr, to reject
	// writes. It does not wait for the result.
	ShutOffOldMaster ActionKind = "shut the old master"
	// HandOver waits until the node Node at Addr has all data, makes it the master,
	// and makes this Redis its replica.
	HandOver ActionKind = "hand over"
	// Kill kills the Redis process. It first checks that the node Node, at Addr,
	// has every write, since the last report of that node's agent may be outdated. If
	// it lacks some, Redis is no longer Killable.
	Kill ActionKind = "kill redis"
	// RefuseCommand rejects the operator's command, with Why as the reason.
	RefuseCommand ActionKind = "refuse"
)

// Action is an agent's next action.
type Action struct {
	Kind ActionKind

	// Next is the register that WriteRegister writes. The fields up to MarkDown are part of the
	// same transaction.
	Next failover.Register
	// LiveSessions must be alive, or the write fails.
	LiveSessions []string
	// ExpiredSessions must have expired, or the write fails.
	ExpiredSessions []string
	// SessionsToEnd are deleted, if they belong to this node's agent.
	SessionsToEnd []string
	// Hist is added to the history of failovers, unless it is nil.
	Hist *failover.Hist
	// DropCmd deletes the operator's command.
	DropCmd bool
	// MarkDown records that this node's Redis is down.
	MarkDown bool

	// Node is the other node that the action concerns.
	Node string
	// Addr is the address of that node's Redis.
	Addr string
	// After is the time until the next decision if nothing changes. Zero means no limit.
	After time.Duration
	// Why is the reason, for people.
	Why string
}

func idle(why string) Action { return Action{Kind: Idle, Why: why} }
func idleFor(d time.Duration, why string) Action {
	return Action{Kind: Idle, After: max(d, time.Millisecond), Why: why}
}
