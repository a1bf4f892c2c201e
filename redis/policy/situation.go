package policy

import (
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// This file has the input and the output of Decide.

// Own is the state of a Redis as its agent sees it.
type Own struct {
	// Up reports that Redis responds. Dead reports that its process exited or will
	// not execute anything again. Hung reports that it has not responded for too
	// long, and Killable that its agent can kill it and has not tried to yet.
	Up, Dead, Hung, Killable bool
	// Slow has the same meaning as in a Stat. If Redis is slow and not Up, the other
	// fields have its last known state.
	Slow bool
	// NoKill explains why a Redis that hangs can't be killed. Spared reports that the
	// operator has forbidden it, so the group waits for this Redis.
	NoKill string
	Spared bool

	RunID   string
	Loading bool
	// Killed reports that the process is Dead because this agent has killed it.
	Killed bool
	// Master reports that Redis is a master. Otherwise Follows is the host:port of
	// its master, and Fenced reports that no server can listen there, so that the
	// data does not change.
	Master  bool
	Follows string
	Fenced  bool
	// Backlog reports that Redis keeps a backlog from which replicas can resume.
	Backlog         bool
	Link            string
	ReplID, ReplID2 string
	Offset, Second  int64
	Keys            int64
	// Log reports that Redis writes an append-only file.
	Log bool
	// These fields are copied to its Bid.
	Source        failover.Source
	Live, Partial bool
	HeldID        string
	HeldOffset    int64
	// Held reports that the previous process had no other data than the history HeldID.
	Held bool
	// Final reports that the previous process was a master, and accepted no write after
	// HeldOffset.
	Final bool
	// GateOpen reports that the agent's gate is open.
	GateOpen bool
	// Ending reports that Redis is shutting down. It accepts no writes, and exits
	// when all its replicas and the gate have all data or are disconnected.
	Ending bool
	// Denied is the error with which Redis rejects writes because it can't save
	// them to disk, or "". A replica has it too: it would reject writes as a
	// master. It is also set if writes must be rejected because the agent can't
	// write to its own directory.
	Denied string
	// Problem explains why Redis can't become a master or a replica.
	Problem string
	// Silent explains why Redis is not Up, if that is known.
	Silent string
}

// SetRestarted sets Source to what Redis itself shows. The agent's record may have more about an
// append-only file.
func (o *Own) SetRestarted(restarted bool) {
	switch {
	case !restarted:
		o.Source = failover.SourceMemory
	case o.Log:
		o.Source = failover.SourceUncheckedFile
	default:
		o.Source = failover.SourceRDB
	}
}

// killed is the reason for a failover after the agent has killed its Redis.
const killed = "Redis did not respond, so its agent killed it"

// Absent explains why a Redis can't take part.
func (o *Own) Absent() string {
	switch {
	case o.Up && o.Loading:
		return "Redis is loading its data"
	case o.Up:
		return o.Problem
	case o.Killed:
		return killed
	case o.Dead:
		return "the Redis process has exited"
	case o.Silent != "":
		return "Redis can't be used: " + o.Silent
	}
	return "Redis does not answer"
}

// Occupant says who answers at the master's address.
type Occupant int

// Occupants of an address. A slow answer leaves the occupant unchanged.
const (
	TheMaster Occupant = iota // the process in the register
	Nobody                    // connections fail
	Stranger                  // another process
)

// Situation is the input of an agent's decisions.
type Situation struct {
	View failover.View
	Name string
	// Session is the agent's current session, or empty if it has none. Valid
	// reports that no other client can have deleted the session yet, or that all
	// other agents have promised to hold no election.
	Session string
	Valid   bool
	// ValidFor is the time for which the session itself has been valid without a break.
	ValidFor time.Duration
	Own      Own
	// Occupant is the last finding of a replica's agent at the master's address.
	Occupant Occupant
	// HasLeft reports that the agent has taken this process off that address, and has not sent it
	// back. If it replicates from there again, an operator has chosen that.
	HasLeft bool
	// GateOffset is the offset in the register's history that the agent's last gate has
	// received. Zero means unknown.
	GateOffset int64
	// Since is the time since the agent first saw the current register, and
	// SinceBid the time since it saw the first bid of this election. SinceBid is
	// negative if there is no bid.
	Since, SinceBid time.Duration
	// SinceAuto is the time since the last automatic failover.
	SinceAuto time.Duration
	// Successor reports that the previous agent of this node has exited, so this
	// agent may end the session of the previous one.
	Successor bool
	// Saved reports that the agent has saved, in the current epoch, the data that
	// only this Redis may have.
	Saved bool
	// OldShut reports that the lost master is known to reject writes. OldAsked
	// reports that the agent has asked it in this epoch to reject writes.
	OldShut, OldAsked bool
	// SwitchError explains why the switch of the current epoch failed.
	SwitchError string
	// SwitchFailed reports that a switch failed so recently that only an operator
	// should start another one.
	SwitchFailed bool
	// Leaving reports that the agent is shutting down.
	Leaving bool
	// Hold reports that the agent has promised not to replace the master for a while.
	Hold bool
	// Now is the time to write to the files, in Unix milliseconds.
	Now int64
}

// Kind is the kind of an Action.
type Kind string

// Kinds of actions. Those that write the register do it by compare-and-set, under
// the conditions in the Action.
const (
	// Idle does nothing until something changes or After has passed.
	Idle Kind = "idle"
	// CloseGate closes the gate.
	CloseGate Kind = "close the gate"
	// OpenGate opens the gate.
	OpenGate Kind = "open the gate"
	// WriteRegister writes Next.
	WriteRegister Kind = "write the register"
	// FreezeAndBid freezes the data of Redis and writes a bid.
	FreezeAndBid Kind = "freeze and bid"
	// Promote makes Redis a master with a backlog that does not accept writes yet.
	Promote Kind = "promote"
	// Replicate makes Redis a replica of Addr.
	Replicate Kind = "replicate"
	// Fence makes Redis a replica of no server.
	Fence Kind = "fence"
	// Save saves the data that only this Redis has, or may have.
	Save Kind = "save what is lost"
	// ShutOld starts a request to the Redis of the lost master, at Addr, to reject
	// writes. It does not wait for the result.
	ShutOld Kind = "shut the old master"
	// HandOver waits until the node Node at Addr has all data, makes it the master,
	// and makes this Redis its replica.
	HandOver Kind = "hand over"
	// Kill kills the Redis process. It first checks that the node Node, at Addr,
	// has every write, since the last report of that node's agent may be outdated. If
	// it lacks some, Redis is no longer Killable.
	Kill Kind = "kill redis"
	// Refuse rejects the operator's command, with Why as the reason.
	Refuse Kind = "refuse"
)

// Action is an agent's next action.
type Action struct {
	Kind Kind
	// Next is the register that WriteRegister writes. The write requires that the
	// sessions in Live are alive and that those in Gone have expired. It ends the
	// sessions in Drop, if they belong to this node's agent.
	Next             failover.Register
	Live, Gone, Drop []string
	// The same write stores Hist, deletes the command if DropCmd is set, and
	// records that this node's Redis is down if Down is set.
	Hist    *failover.Hist
	DropCmd bool
	Down    bool
	Node    string
	Addr    string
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
