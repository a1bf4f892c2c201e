package consensus

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// faulty is the node whose disk fails. The disks of the other nodes never fail.
const faulty = 2

// diskCluster is a cluster of Steppers on one goroutine. Node faulty has a log of
// package wal and a diskMachine, both on one MemFS. Messages between nodes wait in
// a queue. Elections are started by hand, so nothing depends on a clock.
type diskCluster struct {
	t     *testing.T
	rng   *rand.Rand // order of steps
	fs    *faultfs.MemFS
	ids   []uint64
	nodes map[uint64]*Stepper
	logs  map[uint64]*memLog
	state map[uint64]StateMachine
	log   *wal.Log // of faulty
	now   time.Time
	cut   bool // faulty is disconnected
	mail  []queuedMessage

	proposed []string
	acked    []string // proposals that succeeded
	failed   bool     // an operation on the disk of faulty has failed
	staging  bool     // that operation was part of staging a snapshot, which is then dropped
	promised promises
	counts   map[string]int
}

type queuedMessage struct {
	from, to uint64
	m        *raftpb.Message
}

// promises contains the term, the vote and the entries that faulty has confirmed to
// its peers.
type promises struct {
	term, voteTerm, vote uint64
	entries              map[uint64]uint64 // terms by index
}

func newDiskCluster(t *testing.T, nodes int, seed uint64) *diskCluster {
	b := &diskCluster{
		t: t, rng: rand.New(rand.NewPCG(seed, 9)), fs: faultfs.New(), now: time.Unix(1e9, 0),
		nodes: map[uint64]*Stepper{}, logs: map[uint64]*memLog{}, state: map[uint64]StateMachine{},
		promised: promises{entries: map[uint64]uint64{}}, counts: map[string]int{},
	}
	for id := range uint64(nodes) {
		b.ids = append(b.ids, id+1)
	}
	if nodes == 1 {
		b.ids[0] = faulty
	}
	for _, id := range b.ids {
		if id != faulty {
			b.logs[id] = &memLog{}
			b.state[id] = newMachine(Bootstrap(slices.Clone(b.ids)))
			if err := b.start(id, b.logs[id], b.state[id], b.state[id].(*machine).meta()); err != nil {
				t.Fatal(err)
			}
		}
	}
	return b
}

func (b *diskCluster) start(id uint64, log Log, machine StateMachine, state Meta) (err error) {
	b.nodes[id], err = OpenStepper(Config{
		ID: id, Nonce: b.rng.Uint64(), State: state, Log: log, Machine: machine, Transport: diskTransport{b, id},
		CheckpointBytes: 4 * entryCost, WallClock: func() int64 { return b.now.UnixNano() },
	}, func() time.Time { return b.now })
	return err
}

// startFaulty starts faulty with the contents of its disk.
func (b *diskCluster) startFaulty() (err error) {
	delete(b.nodes, faulty)
	m, err := openDiskMachine(b.fs, Bootstrap(slices.Clone(b.ids)))
	if err != nil {
		return fmt.Errorf("state: %w", err)
	}
	b.state[faulty] = m
	b.log, err = wal.Open(wal.Options{
		Dir: "/log", Node: faulty, BootstrapID: [16]byte{7}, FS: b.fs, Foreground: true, SegmentSize: 4096, CacheBytes: 500,
	})
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	return b.start(faulty, b.log, m, m.durable.Meta)
}

// diskTransport is the Transport of one node.
type diskTransport struct {
	b    *diskCluster
	self uint64
}

func (x diskTransport) Connected(id uint64) bool {
	return x.b.nodes[id] != nil && (!x.b.cut || id != faulty && x.self != faulty)
}
func (x diskTransport) Forward(uint64, uint64, []byte) bool { return false }
func (x diskTransport) Send(msgs []*raftpb.Message) {
	for _, m := range msgs {
		if x.self == faulty {
			x.b.promise(m)
		}
		x.b.mail = append(x.b.mail, queuedMessage{x.self, m.GetTo(), proto.Clone(m).(*raftpb.Message)})
	}
}

// promise records what faulty confirms in m.
func (b *diskCluster) promise(m *raftpb.Message) {
	isResponse := m.GetType() == raftpb.MsgAppResp || m.GetType() == raftpb.MsgVoteResp
	if b.failed && isResponse && !b.staging {
		b.t.Errorf("it sent %v after its disk failed", m)
	}
	p := &b.promised
	switch {
	case m.GetReject() || !isResponse:
		return
	case m.GetType() == raftpb.MsgVoteResp:
		p.voteTerm, p.vote = m.GetTerm(), m.GetTo()
	default:
		first, _ := b.log.FirstIndex()
		for i := first; i <= m.GetIndex(); i++ {
			if term, err := b.log.Term(i); err == nil {
				p.entries[i] = term
			}
		}
	}
	p.term = max(p.term, m.GetTerm())
}

// settle runs all steps, in an order that depends on the seed, until there is
// nothing to do.
func (b *diskCluster) settle() {
	for range 100_000 {
		var todo []func()
		for _, id := range b.ids {
			s := b.nodes[id]
			if s == nil {
				continue
			}
			w := s.PendingSteps()
			for _, step := range []struct {
				work bool
				run  func()
			}{{w.Loop, s.Loop}, {w.Write, func() { s.BeginWrite(); s.EndWrite() }}, {w.Apply, s.Apply}, {w.Read, s.Read}, {w.Checkpoint, s.Checkpoint}} {
				if step.work {
					todo = append(todo, step.run)
				}
			}
		}
		if len(b.mail) > 0 {
			todo = append(todo, b.deliver)
		}
		if len(todo) == 0 {
			return
		}
		todo[b.rng.IntN(len(todo))]()
	}
	b.t.Fatal("the nodes never become idle")
}

// deliver delivers the oldest message.
func (b *diskCluster) deliver() {
	d := b.mail[0]
	b.mail = b.mail[1:]
	from, to := b.nodes[d.from], b.nodes[d.to]
	dropped := to == nil || to.Err() != nil || b.cut && (d.from == faulty || d.to == faulty)
	if d.m.GetType() != raftpb.MsgSnap {
		if !dropped {
			to.Receive(d.from, []*raftpb.Message{d.m})
		}
		return
	}
	err := errors.New("lost")
	if !dropped && from != nil {
		meta, r, openErr := b.state[d.from].OpenSnapshot()
		if openErr != nil {
			b.t.Fatal(openErr)
		}
		d.m.Snapshot = &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
			Index:     &meta.Index,
			Term:      &meta.Term,
			ConfState: proto.Clone(meta.ConfState).(*raftpb.ConfState),
		}}
		err = to.ReceiveSnapshot(d.from, d.m, r)
	}
	if from != nil {
		from.SnapshotSent(d.to, err)
	}
}

func (b *diskCluster) elect(id uint64) {
	if s := b.nodes[id]; s != nil && s.Err() == nil {
		_ = s.core.raw.Campaign()
		s.execute()
	}
	b.settle()
}

// propose submits a command to a node, and records whether it succeeds.
func (b *diskCluster) propose(id uint64, size int) {
	cmd := fmt.Sprintf("%d %s", len(b.proposed), strings.Repeat(".", size))
	b.proposed = append(b.proposed, cmd)
	b.nodes[id].Propose(&Proposal{Data: []byte(cmd), Deadline: b.now.Add(time.Hour), Done: func(_ any, err error) {
		if err != nil {
			return
		}
		if id == faulty && b.failed && !b.staging {
			b.t.Error("a proposal was acknowledged after the disk failed")
		}
		b.acked = append(b.acked, cmd)
	}})
	b.settle()
}

// history makes faulty do all kinds of disk operations that a node does, and
// continues even if that disk fails. It returns the first error of faulty.
func (b *diskCluster) history() error {
	if err := b.startFaulty(); err != nil {
		return err
	}
	if len(b.ids) == 1 {
		b.elect(faulty)
		for i := range 40 {
			b.propose(faulty, 100+190*(i%4))
		}
		return b.nodes[faulty].Err()
	}
	b.elect(1)
	for i := range 14 { // append, rotate, checkpoint, compact
		b.propose(1, 100+190*(i%4))
	}
	b.elect(3) // a vote, a term
	b.propose(3, 20)
	b.staleEntries()
	b.cut = true
	b.elect(1)
	for i := range 14 { // faulty falls behind the logs of the others
		b.propose(1, 50*i)
	}
	b.cut = false
	b.heartbeats(1) // a snapshot is staged and installed, and the log is reset
	for range 6 {
		b.propose(1, 300)
	}
	if node := b.nodes[faulty]; node.Err() != nil {
		return node.Err()
	}
	b.elect(faulty) // as leader: its own proposals
	for range 3 {
		b.propose(faulty, 700)
	}
	return b.nodes[faulty].Err()
}

// staleEntries gives faulty entries that the next leader does not have and will
// replace.
func (b *diskCluster) staleEntries() {
	s := b.nodes[faulty]
	if s.Err() != nil {
		return
	}
	b.elect(faulty)
	b.cut = true
	for range 3 {
		b.propose(faulty, 60)
	}
	b.cut = false
	b.elect(3)
	b.propose(3, 10)
}

// heartbeats lets a leader find out which nodes are back.
func (b *diskCluster) heartbeats(id uint64) {
	for range 6 {
		b.nodes[id].PeerUp(faulty)
		b.now = b.nodes[id].NextWake()
		b.nodes[id].Loop()
		b.settle()
	}
}

// check restarts faulty after a crash. It checks that the disk still contains what
// faulty reported as durable and what it promised to its peers.
func (b *diskCluster) check() {
	t := b.t
	t.Helper()
	before := b.state[faulty].(*diskMachine)
	if err := b.startFaulty(); err != nil {
		t.Errorf("it did not start: %v", err)
		return
	}
	m := b.state[faulty].(*diskMachine)
	if before != nil && m.durable.Meta.Index < before.reported {
		t.Errorf("the state has index %d, but %d was durable", m.durable.Meta.Index, before.reported)
	}
	hs := b.nodes[faulty].storage.HardState()
	p := b.promised
	if hs.GetTerm() < p.term || hs.GetTerm() == p.voteTerm && p.vote != 0 && hs.GetVote() != p.vote {
		t.Errorf("it has %v after it promised term %d and a vote for %d in term %d", hs, p.term, p.vote, p.voteTerm)
	}
	for i, term := range p.entries {
		if i <= m.durable.Meta.Index {
			continue
		}
		got, err := b.log.Term(i)
		if err != nil || got < term {
			t.Errorf("entry %d of term %d was promised, found term %d, %v", i, term, got, err)
		}
	}
}

// checkRecovery lets the cluster settle after the restart of faulty. It checks that
// all nodes have the same commands, and each acknowledged one exactly once.
func (b *diskCluster) checkRecovery() {
	t := b.t
	t.Helper()
	leader := b.ids[len(b.ids)-1]
	for range 3 {
		b.elect(leader)
		if len(b.ids) > 1 {
			b.heartbeats(leader)
		}
	}
	for range 6 {
		b.propose(leader, 200)
	}
	if len(b.ids) > 1 {
		b.heartbeats(leader)
	}
	list := b.state[faulty].(*diskMachine).now.List
	if err := b.nodes[faulty].Err(); err != nil {
		t.Errorf("it failed after the restart: %v", err)
	}
	for _, id := range b.ids {
		if id != faulty && !slices.Equal(b.state[id].(*machine).list(), list) {
			t.Errorf("the %d commands of node %d differ from the %d commands of the faulty node", id, len(b.state[id].(*machine).list()), len(list))
		}
	}
	seen := map[string]int{}
	for _, cmd := range list {
		seen[cmd]++
	}
	for _, cmd := range b.acked {
		if seen[cmd] != 1 {
			t.Errorf("%.10q was acknowledged and applied %d times", cmd, seen[cmd])
		}
	}
	if n := len(b.proposed); !slices.Contains(b.acked, b.proposed[n-1]) {
		t.Error("the last command was not acknowledged")
	}
}

func (b *diskCluster) fault(f func(faultfs.Op) error) {
	b.fs.SetFault(func(op faultfs.Op) error {
		b.counts[op.Kind.String()]++
		err := f(op)
		if err != nil && !b.failed {
			m, ok := b.state[faulty].(*diskMachine)
			b.failed = true
			b.staging = ok && m.staging
		}
		return err
	})
}

// TestCrashAtEveryOperation cuts the power of faulty before every operation on its
// disk, while it appends, starts new segments, votes, replaces entries, makes
// checkpoints, compacts the log, stages and installs a snapshot and resets the log.
// It cuts the power once more during the restart.
func TestCrashAtEveryOperation(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	seeds := need.Size[uint64](1, 2)
	crashes := uint64(1)
	if need.AtLeast(need.Long) {
		seeds, crashes = 40, 4
	}
	cuts := 0
	kinds := map[string]int{}
	for _, nodes := range need.Size([]int{1}, []int{1, 3}) {
		for seed := range seeds {
			for cut, ended := 0, false; !ended && !t.Failed(); cut++ {
				for crash := range crashes {
					b := newDiskCluster(t, nodes, seed)
					b.fault(faultfs.CutAfter(cut))
					ended = b.history() == nil && !b.failed
					if ended {
						for k, n := range b.counts {
							kinds[k] += n
						}
						if m := b.state[faulty].(*diskMachine); m.installs == 0 && nodes > 1 || m.seq < 3 {
							t.Fatalf("%d snapshots installed, %d checkpoints: the test is void", m.installs, m.seq)
						}
						break
					}
					cuts++
					b.crash(rand.New(rand.NewPCG(uint64(cut), crash)))
					if t.Failed() {
						t.Fatalf("%d nodes, seed %d, cut after %d operations, crash %d", nodes, seed, cut, crash)
					}
				}
			}
		}
	}
	t.Logf("power cuts before %d different operations: %v", cuts, kinds)
}

// crash cuts the power, cuts it again during the restart, and checks the result.
func (b *diskCluster) crash(rng *rand.Rand) {
	b.t.Helper()
	before, _ := b.state[faulty].(*diskMachine)
	b.fs = b.fs.CrashClone(rng)
	b.cut = false
	b.mail = nil
	b.fault(faultfs.CutAfter(rng.IntN(12)))
	if b.startFaulty() != nil || b.failed {
		b.fs = b.fs.CrashClone(rng)
	}
	b.fs.SetFault(nil)
	b.failed = false
	b.state[faulty] = before
	b.check()
	if !b.t.Failed() {
		b.checkRecovery()
	}
}

// TestADiskThatFailsIsNeverAskedAgain fails every sync, write, rename and
// allocation in turn. The disk works before and after that single failure. The node
// must fail, must not try anything again or acknowledge anything, and must have
// kept its promises after a restart.
func TestADiskThatFailsIsNeverAskedAgain(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	for _, kind := range []faultfs.OpKind{
		faultfs.OpSync, faultfs.OpWrite, faultfs.OpSyncDir, faultfs.OpRename, faultfs.OpAllocate,
		faultfs.OpCreate, faultfs.OpRemove,
	} {
		times := 0
		for _, nodes := range need.Size([]int{1}, []int{1, 3}) {
			for n := 1; ; n++ {
				errno := syscall.EIO
				if n%2 == 0 && kind != faultfs.OpSync {
					errno = syscall.ENOSPC
				}
				b := newDiskCluster(t, nodes, uint64(n))
				var after []faultfs.Op
				failing := faultfs.FailNth(kind, n, errno)
				b.fault(func(op faultfs.Op) error {
					if b.failed && op.Kind.Changes() {
						after = append(after, op)
					}
					return failing(op)
				})
				err := b.history()
				if !b.failed {
					break
				}
				times++
				if b.staging {
					b.failed = false
					if err != nil {
						t.Errorf("it failed with %v because a snapshot could not be staged", err)
					}
				} else if !errors.Is(err, errno) {
					t.Errorf("it failed with %v, want %v", err, errno)
				}
				for _, op := range after {
					if op.Kind != faultfs.OpRemove && err != nil {
						t.Errorf("%v of %s after the failure", op.Kind, op.Name)
					}
				}
				b.crash(rand.New(rand.NewPCG(uint64(n), 1)))
				if t.Failed() {
					t.Fatalf("%d nodes, failure %d of %v; afterwards: %v", nodes, n, kind, after)
				}
			}
		}
		t.Logf("%d times a %v failed", times, kind)
	}
}
