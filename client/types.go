package client

import (
	"math"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// File is a file at one rev.
type File struct {
	Path string
	// Value is a copy that the caller owns. It is nil if the values were not
	// requested, and in an Event that reports a deletion.
	Value []byte
	// Len is the length of the value in bytes. It is set even if Value was not
	// requested.
	Len int64
	// Rev is the rev of the file's last change.
	Rev int64
	// Time is the time at which the leader proposed the last change, by the
	// leader's clock.
	Time time.Time
	// Author is the client that made the last change: an authenticated identity, or
	// host:port.
	Author string
	// Message is the author's description of the change.
	Message string
	// Created is the rev at which the file was created. Version counts its writes since
	// then, from 1. Both are 0 for a deletion.
	Created, Version int64
}

// Info describes a file or directory, without its value.
type Info struct {
	Path  string
	IsDir bool
	// Rev is the rev of a file's last change, or 0 for a directory.
	Rev int64
	// Len is the length of a file's value in bytes, or a directory's number of
	// entries.
	Len     int64
	Time    time.Time
	Author  string
	Message string
	// Hash is a hash of everything below a directory. It is available for the
	// current rev only, and otherwise 0.
	Hash uint64
	// Created and Version are as in File. They are 0 for a directory.
	Created, Version int64
}

// Event is one change of one file. Don't modify its Value: other watches may share
// it.
type Event struct {
	File
	// Del reports whether the change deleted the file.
	Del bool
	// More reports whether the next event belongs to the same step: the same rev,
	// snapshot or resync. A copy built from events matches a state of the store
	// only after an event without More.
	More bool
}

// Self describes the node that replied, and the identity of the caller as that node
// sees it.
type Self struct {
	Node     uint64
	Name     string
	Version  string
	Identity string
	// ClusterID is empty until the cluster has an id.
	ClusterID []byte
	Epoch     uint64
	// Rev is the node's applied rev. Leader is the id of the leader that it knows,
	// or 0. Age is the time for which it has lacked a majority.
	Rev    int64
	Leader uint64
	Age    time.Duration
}

// Rights describes the files that a caller may read and write, apart from its lock and
// session files.
type Rights struct {
	// Readable has the widest directories that it may read. "/" is the whole store.
	Readable []string
	// ReadGlobs has the globs of its rule's read lines, such as /app/env/*, which covers no whole
	// directory.
	ReadGlobs []string
	// Writable has the globs of the files that it may write, and so also read.
	Writable []string
	// Excepted has the globs of the files that the other lists exclude, with all files below them.
	Excepted []string
}

// Header describes the node that sent a response. The option Served provides it.
type Header struct {
	// Node is the id of the node.
	Node uint64
	// Rev is the node's applied rev when it replied.
	Rev int64
	// Age shows how current the node's state is. The result of a Local read is out of date by at
	// most Age plus the duration of the call. For other calls, Age is at least the time for which
	// the node has lacked a majority.
	Age time.Duration
	// Leader is the id of the leader that the node knows, or 0.
	Leader uint64
	// Epoch rises each time the store is restored from a backup.
	Epoch uint64
}

// Role is the role of a node in the cluster.
type Role string

// The roles of a node.
const (
	RoleFollower  Role = "follower"
	RoleLeader    Role = "leader"
	RoleCandidate Role = "candidate"
	RoleLearner   Role = "learner"
)

// Member is a member of the cluster as another node sees it.
type Member struct {
	ID   uint64
	Name string
	// Addr is the host:port for clients, PeerAddr the host:port for other nodes.
	Addr     string
	PeerAddr string
	Voter    bool
	// Match is the highest log index known to be stored on the member. Only the leader knows it. It
	// is 0 in the status of other nodes, unless they have asked the leader; see Client.Status.
	Match uint64
	// Connected reports whether the responding node is connected to the member, and
	// Relayed that it reaches the member only through other nodes.
	Connected bool
	Relayed   bool
	// Trouble describes a problem between the responding node and the member, such
	// as a data directory that lost data. It is empty if there is no problem.
	Trouble string
	Version string
	// Silent is the time since the member last responded to the leader.
	Silent time.Duration
}

// NodeStatus is the status of one node, or the reason why it is not available.
type NodeStatus struct {
	// Addr is the address that the request was sent to. ID and Name are set if they
	// are known, even if the node did not respond.
	Addr string
	ID   uint64
	Name string
	// Reachable reports whether the node responded. If not, Err has the reason, and
	// the fields below are not set.
	Reachable bool
	Err       error

	Role            Role
	Leader          uint64
	Term            uint64
	AppliedIndex    uint64
	CommitIndex     uint64
	LastIndex       uint64
	CheckpointIndex uint64
	// Oldest and Rev are the first and last rev of the node's history. Hash is the
	// hash of the whole tree at Rev.
	Rev    int64
	Oldest int64
	Hash   uint64
	// Age is the time for which the node has lacked a majority.
	Age time.Duration
	// DBSize, LogSize and DiskFree are in bytes. DiskFree is the free space on the
	// disk of the data directory, or 0 if unknown.
	DBSize   int64
	LogSize  int64
	DiskFree int64
	Files    int64
	Watchers int64
	Clients  int64
	Version  string
	Started  time.Time
	// Clock is the time of the node's clock in its response.
	Clock     time.Time
	ClusterID []byte
	Epoch     uint64
	History   []byte // id of the cluster's history; each restore begins a new one
	Members   []Member
	// NotReady is the reason why the node is not ready. It is empty if the node is
	// ready.
	NotReady string
	// Warning describes a problem with the node that needs the operator's
	// attention. It is empty if the node has no such problem.
	Warning string
	// Change is set by the leader only. It describes how the leader is changing the
	// members, or what prevents a change. It is empty if no change is needed.
	Change string
	// Footprint is zero if the caller may not read all files.
	Footprint Footprint
}

// Footprint is the memory of a store in bytes.
type Footprint struct {
	Size                  int64 // of the current files and their directories
	History, HistoryLimit int64
}

// CondKind is the kind of a condition.
type CondKind int

// The kinds of conditions.
const (
	// CondAny always holds.
	CondAny CondKind = iota
	// CondMissing holds if the file does not exist.
	CondMissing
	// CondUnchanged holds if the file exists and its rev is at most Cond.Rev.
	CondUnchanged
	// CondDirUnchanged holds if nothing below the directory has changed after Cond.Rev.
	CondDirUnchanged
)

// Cond is a condition on a file, for use in a transaction. Create it with Missing, Exists,
// Unchanged or DirUnchanged. A Cond with a Rev but no Kind, or with an unknown Kind, is rejected
// with ErrBadRequest.
type Cond struct {
	Path string
	Kind CondKind
	Rev  int64
}

// Missing requires that there is no file at path.
func Missing(path string) Cond { return Cond{Path: path, Kind: CondMissing} }

// Exists requires that there is a file at path, with any rev. It is equivalent to
// Unchanged with the highest possible rev.
func Exists(path string) Cond { return Unchanged(path, math.MaxInt64) }

// Unchanged requires that the file exists and has not changed since rev. With the
// file's own rev, it is a compare-and-set. With the rev of a consistent read of
// several files, it requires that this file has not changed since that read. It
// fails if the store has not reached rev.
func Unchanged(path string, rev int64) Cond {
	return Cond{Path: path, Kind: CondUnchanged, Rev: rev}
}

// DirUnchanged requires that no file below dir has changed, appeared or disappeared since
// rev, the rev at which the caller has read it. dir need not exist. It may also be a prefix
// that is followed by **. The condition also fails if rev has left the history of dir.
//
// It needs the right to read all these files.
func DirUnchanged(dir string, rev int64) Cond {
	return Cond{Path: dir, Kind: CondDirUnchanged, Rev: rev}
}

// Op is an operation of a transaction: it sets or deletes a file. Create it with
// SetOp or DelOp.
type Op struct {
	Path  string
	Value []byte
	Del   bool
}

// SetOp sets the file at path to value.
func SetOp(path string, value []byte) Op { return Op{Path: path, Value: value} }

// DelOp deletes the file at path, which must exist.
func DelOp(path string) Op { return Op{Path: path, Del: true} }

// Txn is a transaction. If all conditions hold, all operations are applied at one
// rev; otherwise none are. A transaction can have up to 8 MiB, with 65,535 conditions and
// as many operations. It can't write a path twice.
//
// Conditions may name files that the transaction does not write. For
// example, a write can depend on the token of a lock.
type Txn struct {
	If []Cond
	Do []Op
	// Message is stored in the history with every change of the transaction.
	Message string
	// MaxDelay lets the node delay the transaction by up to this time, in whole
	// milliseconds, so that it shares a log entry and a sync with other writes.
	// Later calls can overtake it. The node limits the delay to a second.
	MaxDelay time.Duration
}

// timeOf converts a time of the protocol, in nanoseconds since 1970. Zero means
// that there is no time, and becomes the zero Time.
func timeOf(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns)
}

// headerOf converts a header, which may be nil.
func headerOf(h *doozerpb.Header) Header {
	return Header{
		Node: h.GetNode(), Rev: h.GetRev(), Age: time.Duration(h.GetAgeMs()) * time.Millisecond,
		Leader: h.GetLeader(), Epoch: h.GetEpoch(),
	}
}

// fileOf, infoOf and eventOf don't copy values, because nothing else uses the
// decoded message.
func fileOf(f *doozerpb.File) File {
	return File{
		Path: f.GetPath(), Value: f.GetValue(), Len: f.GetLen(), Rev: f.GetRev(), Time: timeOf(f.GetTime()),
		Author: f.GetAuthor(), Message: f.GetMessage(), Created: f.GetCreated(), Version: f.GetVersion(),
	}
}

func infoOf(f *doozerpb.File) Info {
	return Info{
		Path: f.GetPath(), IsDir: f.GetIsDir(), Rev: f.GetRev(), Len: f.GetLen(), Time: timeOf(f.GetTime()),
		Author: f.GetAuthor(), Message: f.GetMessage(), Created: f.GetCreated(), Version: f.GetVersion(), Hash: f.GetHash(),
	}
}

func eventOf(e *doozerpb.Event) Event {
	return Event{
		File: File{
			Path: e.GetPath(), Value: e.GetValue(), Len: e.GetLen(), Rev: e.GetRev(), Time: timeOf(e.GetTime()),
			Author: e.GetAuthor(), Message: e.GetMessage(), Created: e.GetCreated(), Version: e.GetVersion(),
		},
		Del: e.GetKind() == doozerpb.Event_DEL,
	}
}
