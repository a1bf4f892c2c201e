package policy

import (
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// This file has the input and the output of Decide.

// RedisState is the state of a Redis as its agent sees it.
type RedisState struct {
	// Up reports that Redis responds. Dead reports that its process exited or will
	// not execute anything again. Hung reports that it has not responded for too
	// long, and Killable that its agent can kill it and has not tried to yet.
	Up, Dead, Hung, Killable bool
	// Slow has the same meaning as in a Stat. If Redis is slow and not Up, the other
	// fields have its last known state.
	Slow bool
	// NoKillReason explains why a Redis that hangs can't be killed. Spared reports that the
	// operator has forbidden it, so the group waits for this Redis.
	NoKillReason  string
	KillForbidden bool

	RunID   string
	Loading bool
	// Killed reports that the process is Dead because this agent has killed it.
	Killed bool
	// Master reports that Redis is a master. Otherwise Follows is the host:port of
	// its master, and Fenced reports that no server can listen there, so that the
	// data does not change.
	Master     bool
	MasterAddr string
	Fenced     bool
	// HasBacklog reports that Redis keeps a backlog from which replicas can resume.
	HasBacklog               bool
	Link                     string
	ReplID, ReplID2          string
	Offset, SecondReplOffset int64
	Keys                     int64
	// AOFEnabled reports that Redis writes an append-only file.
	AOFEnabled bool
	// These fields are copied to its Bid.
	Source                       failover.Source
	DataInMemory, CopyIncomplete bool
	RecordedReplID               string
	RecordedOffset               int64
	// OnlyRecordedHistory reports that the previous process had no other data than the history RecordedReplID.
	OnlyRecordedHistory bool
	// OrderlyStop reports that the previous process was a master, and accepted no write after
	// RecordedOffset.
	OrderlyStop bool
	// GateOpen reports that the agent's gate is open.
	GateOpen bool
	// ShuttingDown reports that Redis is shutting down. It accepts no writes, and exits
	// when all its replicas and the gate have all data or are disconnected.
	ShuttingDown bool
	// DiskError is the error with which Redis rejects writes because it can't save
	// them to disk, or "". A replica has it too: it would reject writes as a
	// master. It is also set if writes must be rejected because the agent can't
	// write to its own directory.
	DiskError string
	// Problem explains why Redis can't become a master or a replica.
	Problem string
	// NotUpReason explains why Redis is not Up, if that is known.
	NotUpReason string
}

// SetRestarted sets Source to what Redis itself shows. The agent's record may have more about an
// append-only file.
func (o *RedisState) SetRestarted(restarted bool) {
	switch {
	case !restarted:
		o.Source = failover.SourceMemory
	case o.AOFEnabled:
		o.Source = failover.SourceUncheckedFile
	default:
		o.Source = failover.SourceRDB
	}
}

// reasonKilled is the reason for a failover after the agent has killed its Redis.
const reasonKilled = "Redis did not respond, so its agent killed it"

// WhyUnusable explains why a Redis can't take part.
func (o *RedisState) WhyUnusable() string {
	switch {
	case o.Up && o.Loading:
		return "Redis is loading its data"
	case o.Up:
		return o.Problem
	case o.Killed:
		return reasonKilled
	case o.Dead:
		return "the Redis process has exited"
	case o.NotUpReason != "":
		return "Redis can't be used: " + o.NotUpReason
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
	View failover.View
	Name string
	// Session is the agent's current session, or empty if it has none. Valid
	// reports that no other client can have deleted the session yet, or that all
	// other agents have promised to hold no election.
	Session      string
	SessionValid bool
	// SessionValidFor is the time for which the session itself has been valid without a break.
	SessionValidFor time.Duration
	Local           RedisState
	// Occupant is the last finding of a replica's agent at the master's address.
	Occupant Occupant
	// LeftMasterAddr reports that the agent has taken this process off that address, and has not sent it
	// back. If it replicates from there again, an operator has chosen that.
	LeftMasterAddr bool
	// GateOffset is the offset in the register's history that the agent's last gate has
	// received. Zero means unknown.
	GateOffset int64
	// SinceEpoch is the time since the agent first saw the current register, and
	// SinceBid the time since it saw the first bid of this election. SinceBid is
	// negative if there is no bid.
	SinceEpoch, SinceBid time.Duration
	// SinceAutoFailover is the time since the last automatic failover.
	SinceAutoFailover time.Duration
	// PrevAgentExited reports that the previous agent of this node has exited, so this
	// agent may end the session of the previous one.
	PrevAgentExited bool
	// UniqueDataSaved reports that the agent has saved, in the current epoch, the data that
	// only this Redis may have.
	UniqueDataSaved bool
	// OldMasterShutOff reports that the lost master is known to reject writes. OldMasterAsked
	// reports that the agent has asked it in this epoch to reject writes.
	OldMasterShutOff, OldMasterAsked bool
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
	// Next is the register that WriteRegister writes. The write requires that the
	// sessions in Live are alive and that those in Gone have expired. It ends the
	// sessions in Drop, if they belong to this node's agent.
	Next                                         failover.Register
	LiveSessions, ExpiredSessions, SessionsToEnd []string
	// The same write stores Hist, deletes the command if DropCmd is set, and
	// records that this node's Redis is down if Down is set.
	Hist     *failover.Hist
	DropCmd  bool
	MarkDown bool
	Node     string
	Addr     string
	// After is the time until the next decision if nothing changes. Zero means no
	// limit.
	After time.Duration
	// Why is the reason, for people.
	Why string
}

func idle(why string) Action { return Action{Kind: Idle, Why: why} }
func idleFor(d time.Duration, why string) Action {
	return Action{Kind: Idle, After: max(d, time.Millisecond), Why: why}
}
