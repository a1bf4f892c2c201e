// Package consensus (internal to doozer) replicates commands with raft. Callers propose
// commands on any node, and all nodes apply them in the same order. The package also decides
// when a read may be served. It does not access files.
//
// A Node uses a Log, a Transport and a StateMachine. The unexported type core wraps raft's RawNode.
// It makes all decisions of a node, and does no I/O. A Node drives it with goroutines, and a
// simulation drives it step by step (Stepper).
//
// A command is one write of a caller, and a log entry holds a batch of commands. A checkpoint is
// the state machine's copy on the node's own disk, which lets the log be compacted. A snapshot is
// such a copy on its way to a follower that is far behind.
//
// In these comments, "raft" is the library go.etcd.io/raft. The core changes some of its messages,
// and raft would be unsafe here without two of these changes: holdVotes delays vote requests until
// their term is on disk, and dropStaleAcks removes acknowledgements of entries that may never have
// reached the disk. UPGRADING-RAFT.md lists all changes and assumptions.
//
// # Goroutines
//
// Open starts five goroutines. Stop stops them and waits for them.
//
//   - The loop runs core, which contains raft's RawNode. No other goroutine uses
//     core.
//   - The writer writes to Log. It stores all queued entries and votes with one
//     sync, and then releases raft's responses.
//   - The applier calls StateMachine.Apply and completes proposals.
//   - The reader completes reads once their index is applied.
//   - The checkpointer makes checkpoints durable and compacts the log.
//
// The goroutines pass work to each other through queues that never block. Raft's
// limits and Limits bound what the queues can contain.
//
// # Life of a proposal
//
// A proposal waits until the node knows a leader. A leader puts all pending
// commands, its own and the forwarded ones, into one entry. A follower forwards its
// commands to the leader, marked with the leader's term. The entry names the
// proposer of each command. So when the proposer's node applies the entry, it
// completes the proposal. The leader sends no result back.
//
// A leader accepts forwarded commands only for its own term, and the entries it
// proposes have that term. Terms never decrease along the log. Suppose that a node
// submitted a command in one term, and applies an entry of a higher term before it
// sees the command. Then the command is not in the log and never will be, and the
// node can safely submit it again. So a proposal survives the loss of any leader.
// Its outcome is unknown (ErrUnknown) only if its deadline passes, if its node
// stops, or if its node had to skip entries by installing a snapshot.
//
// Forwarded commands may also vanish within a term, so each process numbers its commands with
// rising ids. If the connection to the leader breaks, the node forwards all pending commands again,
// in order of their ids. It does the same if the leader has not put them into the log for a long
// time.
//
// Commands travel in groups. Each group contains the id of the command before it, and the leader
// accepts no group if earlier commands are missing. So the leader has accepted all commands of a
// process up to some id, and none after it. It needs only that id to drop the duplicates.
//
// Large commands are passed on only as fast as the links carry them, and small ones
// overtake those that wait (large.go).
//
// # Reads
//
// ReadIndex obtains the leader's commit index, and a majority confirms that there is no later
// leader. That takes one round trip, and does not rely on clocks. A leader asks raft
// (ReadOnlySafe), and other nodes ask the voters themselves (followerread.go). All waiting reads
// share one request, and each request has a context that is never used again. The reads complete
// when this node has applied the index.
//
// # Failure of the leader
//
// PreVote and CheckQuorum are on. If the connection to the leader breaks and the leader's address
// refuses a new one, the leader's process is dead. The node then forgets the leader and campaigns
// after a few milliseconds. The remaining voters take turns, the lowest id first.
//
// A slow disk is no failure. A leader transfers leadership only if the followers commit
// much faster than it writes (slowdisk.go). A node that has voted waits for the result,
// even if the syncs of the election take longer than its timeout (campaignhold.go).
//
// # Membership changes
//
// Change, called on the leader, adds learners, promotes and demotes nodes,
// or removes learners, in one step. A change of several nodes goes through a joint
// state. In this state, elections, commits and reads need a majority of both the
// old and the new voters. Raft ends the joint state by itself. Members returns the
// applied members, and Hooks.Members is called when they change.
//
//   - While a change is uncommitted, its leader proposes no other entry. So a node
//     that has a later entry on its disk knows that the change is committed.
//   - Vote requests and rejections carry the sender's last committed entry.
//     Otherwise, a node that does not know of the last change might need a vote
//     that it can't get, or might not know that it is a voter (votes.go).
//   - A snapshot is sent only if the last checkpoint lists all members. If not, a
//     new checkpoint is made first. A node ignores a snapshot that does not list it
//     as a member.
//   - A leader that will lose its vote transfers leadership first, unless it is the
//     only voter and its commits are slow.
//   - A learner never campaigns. It serves reads and forwards proposals.
//   - Ids are never reused. Otherwise, raft could count votes and acknowledgements
//     of the previous node for the new one.
//
// # Errors
//
// ErrNoLeader, ErrOverloaded, ErrTooLarge, ErrStopped and ErrDeadline mean that
// nothing was done. So do ErrNotLeader, ErrChanging and ErrBadChange for a
// membership change. ErrUnknown means that the outcome is unknown. An error from
// Log is final: the node fails (Done, Err), and its process should exit. The exception is
// damage of applied entries or of the checkpoint, which Repair removes (repair.go).
package consensus
