package consensus

import (
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

var update = flag.Bool("update", false, "rewrite the output in the scripts of testdata/elections")

// TestElectionScripts runs the stories in testdata/elections. README.md there explains them.
func TestElectionScripts(t *testing.T) {
	// Raft draws its election timeouts from this source. With zeros, all are the shortest.
	random := rand.Reader
	rand.Reader = zeroReader{}
	defer func() { rand.Reader = random }()

	paths, err := filepath.Glob("testdata/elections/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no scripts: %v", err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			got := runScript(t, string(want))
			if *update {
				if err := os.WriteFile(path, []byte(got), 0o666); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want) {
				t.Errorf("%s differs from what happened:\n%s", path, got)
			}
		})
	}
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// script is a lab in which nothing happens without a command.
type script struct {
	*lab
	began  time.Time
	gone   map[uint64]bool   // the nodes that have exited or hang
	states map[uint64]string // the last that were printed
	heard  map[uint64]uint64 // the term of each node's last heartbeat
	out    strings.Builder
}

// runScript runs the commands of text, and returns it with their actual output.
func runScript(t *testing.T, text string) string {
	size := 3
	if strings.Contains(text, "\nfive\n") {
		size = 5
	}
	s := &script{lab: newLab(t, size, nil), gone: map[uint64]bool{}, states: map[uint64]string{}, heard: map[uint64]uint64{}}
	s.began = s.now
	s.skipChanges()
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, " ") {
			continue
		}
		s.out.WriteString(line)
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			s.do(words[0], words[1:])
			s.printChanges()
		}
	}
	return s.out.String()
}

func (s *script) do(command string, args []string) {
	switch command {
	case "wait", "run":
		d, err := time.ParseDuration(args[0])
		if err != nil {
			s.t.Fatal(err)
		}
		s.pass(d, command == "run")
	case "five": // see runScript
	case "settle":
		s.settle()
	case "deliver":
		s.deliverIf(s.selects(args))
	case "drop":
		s.mail = slices.DeleteFunc(s.mail, s.selects(args))
	case "connect", "disconnect":
		n, peer := s.node(args[0]), s.node(args[1]).c.cfg.ID
		if command == "connect" {
			n.c.peerUp(s.now, peer)
		} else {
			n.c.peerDown(s.now, peer, false)
		}
		s.run(n)
	default:
		for _, arg := range args {
			s.doAt(s.node(arg), command)
		}
	}
}

// doAt runs a command that concerns one node.
func (s *script) doAt(n *labCore, command string) {
	id := n.c.cfg.ID
	n.c.now = s.now
	switch command {
	case "elect":
		s.elect(id)
		s.skipChanges()
	case "timeout":
		_ = n.c.raw.Campaign()
	case "propose":
		n.c.propose(s.now, []*Proposal{{Data: []byte("x"), Deadline: s.now.Add(time.Hour), Done: func(any, error) {}}})
	case "transfer":
		s.printf("%d chooses %d", id, n.c.transfer())
	case "stall":
		n.stalled = true
	case "sync":
		s.sync(n)
	case "resume":
		delete(s.gone, id)
	case "hang":
		s.gone[id] = true
	case "exit":
		s.gone[id] = true
		for _, other := range s.running() {
			other.c.peerDown(s.now, id, true)
			s.run(other)
		}
	default:
		s.t.Fatalf("unknown command %q", command)
	}
	s.run(n)
}

func (s *script) node(arg string) *labCore {
	id, err := strconv.Atoi(arg)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.cores[id-1]
}

func (s *script) running() []*labCore {
	return slices.DeleteFunc(slices.Clone(s.cores), func(n *labCore) bool { return s.gone[n.c.cfg.ID] })
}

// selects returns a filter for messages on the given links. An empty list selects all links.
func (s *script) selects(links []string) func(*raftpb.Message) bool {
	return func(m *raftpb.Message) bool { return len(links) == 0 || slices.Contains(links, linkOf(m)) }
}

func linkOf(m *raftpb.Message) string { return fmt.Sprintf("%d->%d", m.GetFrom(), m.GetTo()) }

// pass lets d pass. The nodes wake up when they ask to. With delivery, messages take no time.
func (s *script) pass(d time.Duration, delivery bool) {
	for end := s.now.Add(d); s.now.Before(end); {
		s.now = s.now.Add(time.Millisecond)
		for _, n := range s.running() {
			if !n.c.nextWake().After(s.now) {
				n.c.wake(s.now)
				s.run(n)
			}
		}
		s.printChanges()
		if delivery {
			s.settle()
		}
	}
}

func (s *script) settle() {
	for len(s.mail) > 0 {
		s.deliverIf(s.selects(nil))
	}
}

// deliverIf delivers the selected messages that are on their way, but not those that result.
func (s *script) deliverIf(selected func(*raftpb.Message) bool) {
	mail := slices.Clone(s.mail)
	s.mail = slices.DeleteFunc(s.mail, selected)
	for _, m := range mail {
		if !selected(m) || s.gone[m.GetTo()] {
			continue
		}
		n := s.cores[m.GetTo()-1]
		if text := s.describeMessage(m); text != "" {
			s.printf("%s %s", linkOf(m), text)
		}
		n.c.receive(s.now, m.GetFrom(), []*raftpb.Message{m})
		s.run(n)
		s.printChanges()
	}
}

// describeMessage returns "" for the messages of replication, except for the first heartbeat of
// a term that a node gets.
func (s *script) describeMessage(m *raftpb.Message) string {
	verb := "grants"
	if m.GetReject() {
		verb = "rejects"
	}
	switch m.GetType() {
	case raftpb.MsgPreVote:
		return fmt.Sprint("asks for a pre-vote in term ", m.GetTerm())
	case raftpb.MsgPreVoteResp:
		return fmt.Sprint(verb, " the pre-vote in term ", m.GetTerm())
	case raftpb.MsgVote:
		return fmt.Sprint("asks for a vote in term ", m.GetTerm())
	case raftpb.MsgVoteResp:
		return fmt.Sprint(verb, " the vote in term ", m.GetTerm())
	case raftpb.MsgTimeoutNow:
		return "asks it to take over"
	case raftpb.MsgHeartbeat:
		if s.heard[m.GetTo()] != m.GetTerm() {
			s.heard[m.GetTo()] = m.GetTerm()
			return fmt.Sprint("first heartbeat of term ", m.GetTerm())
		}
	}
	return ""
}

// describeState shows raft's state, and then those of earlyCampaign, campaignHold and tieBreaker.
func describeState(c *core) string {
	role := strings.ToLower(strings.TrimPrefix(c.role.String(), "State"))
	if c.role == raft.StateFollower && c.leader != raft.None {
		role = fmt.Sprint("follower of ", c.leader)
	}
	parts := []string{fmt.Sprint(role, " in term ", c.term)}
	if !c.earlyCampaign.next.IsZero() {
		parts = append(parts, "campaign planned")
	}
	if c.campaignHold.isActive(c) {
		parts = append(parts, fmt.Sprint("hold for ", c.campaignHold.candidate))
		if c.campaignHold.lacksMajority {
			parts = append(parts, "too few supporters")
		}
	}
	if c.tieBreaker.yields(c) {
		parts = append(parts, "yields")
	}
	return strings.Join(parts, ", ")
}

func (s *script) printChanges() {
	for _, n := range s.running() {
		id := n.c.cfg.ID
		if state := describeState(n.c); state != s.states[id] {
			s.states[id] = state
			s.printf("  %d: %s", id, state)
		}
	}
}

// skipChanges takes the current states as known.
func (s *script) skipChanges() {
	for _, n := range s.cores {
		s.states[n.c.cfg.ID] = describeState(n.c)
	}
}

func (s *script) printf(format string, args ...any) {
	fmt.Fprintf(&s.out, "%6d  %s\n", s.now.Sub(s.began).Milliseconds(), fmt.Sprintf(format, args...))
}
