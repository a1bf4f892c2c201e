package members

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus"
)

var timing = NewTiming(DefaultSwap)

// view parses a cluster. "a b c | d e | f" are voters, standbys and admitted nodes.
// A node is its name with marks: ! is silent for 6 minutes, ? for 3 seconds, # is stuck,
// + is ready, ~leave, ~standby and ~voter are wishes, =a replaces the first node a. The
// first voter leads. Ids are assigned in order: 1, 2, ...
func view(text string, size int) View {
	v := View{Self: 1, Size: size, MembersPublished: true, SinceSwap: time.Hour, Timing: timing}
	id := uint64(0)
	for i, part := range strings.Split(text, "|") {
		for word := range strings.FieldsSeq(part) {
			id++
			n := Node{ID: id, MemberFor: time.Hour}
			word, wish, _ := strings.Cut(word, "~")
			n.Wish = Wish(wish)
			ready := strings.Contains(word, "+")
			word, old, _ := strings.Cut(word, "=")
			old = strings.Trim(old, "+")
			for _, o := range v.Nodes {
				if old != "" && o.Name == old {
					n.Replaces = o.ID
				}
			}
			n.Name = strings.Trim(word, "!?+#")
			if strings.Contains(word, "#") {
				n.Stuck = time.Minute
			}
			n.Ready = ready
			if strings.Contains(word, "!") {
				n.Silent = 6 * time.Minute
			} else if strings.Contains(word, "?") {
				n.Silent = 3 * time.Second
			}
			v.Nodes = append(v.Nodes, n)
			switch i {
			case 0:
				v.Members.Voters = append(v.Members.Voters, id)
			case 1:
				v.Members.Learners = append(v.Members.Learners, id)
			}
		}
	}
	return v
}

func show(s Step) string {
	var out []string
	if s.Transfer {
		out = append(out, "transfer")
	}
	for _, p := range []struct {
		verb string
		ids  []uint64
	}{{"add", s.Change.Add}, {"promote", s.Change.Promote}, {"demote", s.Change.Demote}, {"remove", s.Change.Remove}} {
		if len(p.ids) > 0 {
			out = append(out, p.verb+strings.Trim(fmt.Sprint(p.ids), "[]"))
		}
	}
	return strings.Join(out, " ")
}

func TestNext(t *testing.T) {
	for _, c := range []struct {
		name, cluster string
		size          int
		want, reason  string // reason: a part of it
		change        func(*View)
	}{
		{"nothing to do", "a b c", 3, "", "", nil},
		{"a node alone", "a", 3, "", "", nil},
		{"an unneeded standby", "a b c | d+", 3, "", "", nil},
		{"joint", "a b c | d+", 5, "", "in progress", func(v *View) { v.Members.Outgoing = []uint64{1, 2, 3} }},
		{"not recorded", "a b! c | d+", 3, "", "being recorded", func(v *View) { v.MembersPublished = false }},

		{"a voter without files counts", "a b c | d+", 3, "", "", func(v *View) { v.Nodes = slices.Delete(v.Nodes, 1, 2) }},
		{"join", "a b c | | d", 3, "add4", "d joins", nil},
		{"join a node alone", "a | | b", 3, "add2", "", nil},
		{"four standbys at most", "a b c | d e f g | h", 3, "", "the maximum", nil},

		{"one standby of a node alone", "a | b+", 3, "", "1 of 3 nodes vote: start 1 more with --join", nil},
		{"two standbys of a node alone", "a | b+ c+", 3, "promote2 3", "", nil},
		{"two standbys, one lags", "a | b+ c", 3, "", "2 more will when c has kept up for 10s", nil},
		{"grow to 5", "a b c | d+ e+", 5, "promote4 5", "", nil},
		{"grow needs two standbys", "a b c | d+", 5, "", "3 of 5", nil},
		{"grow skips a silent standby", "a b c | d+! e+", 5, "", "start 1 more with --join, or bring back d", nil},
		{"from 1 to 5 through 3", "a | b+ c+ d+ e+", 5, "promote2 3", "", nil},

		{"dead voter, no standby", "a b c!", 3, "", "start a new node", nil},
		{"dead voter, standby", "a b c! | d+", 3, "promote4 demote3", "does not respond", nil},
		{"stuck voter, no standby", "a b c", 3, "", "c stores no writes", func(v *View) { v.Nodes[2].Stuck = time.Hour }},
		{"silent for a moment", "a b c? | d+", 3, "", "after 5m0s of silence", nil},
		{"dead voter, standby lags", "a b c! | d", 3, "", "when d has kept up", nil},
		{"dead voter, dead standby", "a b c! | d!", 3, "", "no standby can replace it", nil},
		{"one swap in 5 minutes", "a b c! | d+", 3, "", "after the last", func(v *View) { v.SinceSwap = time.Minute }},
		{"a live node that was replaced stays", "a b d | c+", 3, "", "", nil},
		{"a dead standby stays", "a b c | d!", 3, "", "", nil},

		{"dead voter, hung standby", "a b c! | d#", 3, "", "and the standby d stores no writes", nil},
		{"grow, hung standby", "a b c | d+ e#", 5, "", "and e stores no writes", nil},
		{"grow, too few even with a hung standby", "a b c | d#", 5, "", "start 2 more", nil},
		{"grow, two hung standbys", "a b c | d# e#", 5, "", "and d, e store no writes", nil},
		{"remove a voter, hung standby", "a b c~leave | d#", 3, "", "but d stores no writes", nil},
		{"swap for a hung standby", "a b c~standby | d+ e#+~voter", 3, "", "but e stores no writes", nil},
		{"replaced by a hung node", "a b c! | c#=c", 3, "", "the new c stores no writes", nil},

		{"replaced, catching up", "a b c! | c=c", 3, "", "the new c votes in place of the old one when", nil},
		{"replaced", "a b c! | c=c+", 3, "promote4 demote3", "is gone", nil},
		{"replaced at once", "a b c? | c=c+", 3, "promote4 demote3", "", func(v *View) { v.SinceSwap = 0 }},
		{"replaced: its successor goes first", "a b c! | d+ c=c+", 3, "promote5 demote3", "", nil},
		{"replaced: the old one leaves", "a b | c! c=c+", 3, "remove3", "leaves", nil},
		{"replaced: the old one returns later", "a b | c", 3, "remove3", "", func(v *View) {
			v.Nodes = append(v.Nodes, Node{ID: 4, Name: "c", MemberFor: time.Hour, Replaces: 3})
			v.Members.Voters = append(v.Members.Voters, 4)
		}},
		{"the old one responds again", "a b c | c=c+", 3, "remove4", "responds again", nil},
		{"the old one responded before it died", "a b c | c=c", 3, "", "the new c votes in place of the old one when",
			func(v *View) { v.Nodes[2].Silent, v.Nodes[3].MemberFor = time.Second, time.Second }},
		{"a dead one of 4 standbys is replaced", "a b c | d e f g! | g=g", 3, "add8", "", nil},
		{"a dead standby is replaced", "a b c | d! d=d+", 3, "remove4", "", nil},

		{"remove a standby", "a b c | d~leave", 3, "remove4", "d leaves", nil},
		{"remove a voter", "a b c~leave | d+", 3, "promote4 demote3", "", nil},
		{"remove a voter without a standby", "a b c~leave", 3, "", "no standby can replace it", nil},
		{"remove two of five voters", "a b c d~leave e~leave", 5, "", "doozer cluster size 3", nil},
		{"remove the leader", "a~leave b c | d+", 3, "transfer", "transfers leadership", nil},
		{"remove the leader without a standby", "a~leave b c", 3, "", "no standby can replace it", nil},
		{"remove the leader where the others are silent", "a~leave b? c? | d+", 3, "", "no other voter can lead", nil},
		{"remove the leader and another, which goes first", "a~leave b~leave c | d+ e+", 3, "promote4 demote2", "", nil},
		{"remove the leader and another of too many", "a~leave b~leave c d e", 3, "demote2 5", "", nil},
		{"remove the leader and a dead one", "a~leave b~leave! c | d+ e+", 3, "transfer", "", nil},
		{"a node alone moves", "a~leave | b+", 3, "promote2 demote1", "votes in place of a", nil},
		{"a node alone stays until the other keeps up", "a~leave | b", 3, "", "when b has kept up", nil},
		{"remove a voter of too many", "a b~leave c d e", 3, "demote2 5", "", nil},
		{"remove a live voter beside a dead one", "a b~leave c! | d+", 3, "promote4 demote2", "", nil},

		{"swap", "a b c~standby | d+ e+~voter", 3, "promote5 demote3", "", nil},
		{"swap waits for the requested node", "a b c~standby | d+ e~voter", 3, "", "when e has kept up", nil},
		{"swap names the silent node", "a b c~standby | d+ e?~voter", 3, "", "but e does not respond", nil},
		{"remove names the silent standby", "a b c~leave | d?~standby e?", 3, "", "or bring back e", nil},
		{"remove a voter: a standby has just joined", "a b c~leave | d", 3, "", "when d has kept up", nil},

		{"shrink to 3", "a b c d e", 3, "demote5 4", "", nil},
		{"shrink: silent voters first", "a b! c d e", 3, "demote2 5", "", nil},
		{"shrink to 1", "a b c", 1, "demote3 2", "", nil},
		{"shrink keeps a requested voter", "a b c d e~voter", 3, "demote4 3", "", nil},
		{"shrink needs a live majority", "a b! c! d! e!", 3, "", "does not respond", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := view(c.cluster, c.size)
			if c.change != nil {
				c.change(&v)
			}
			s := Next(v)
			if got := show(s); got != c.want || !strings.Contains(s.Reason, c.reason) ||
				c.reason == "" && c.want == "" && s.Reason != "" && c.name[:4] != "grow" {
				t.Errorf("%s, %d wanted: %q (%s), want %q (%s)", c.cluster, c.size, got, s.Reason, c.want, c.reason)
			}
		})
	}
}

func TestAdviceWithoutSilentStandbys(t *testing.T) {
	if s := Next(view("a b c | d+", 5)); !strings.HasSuffix(s.Reason, "with --join") {
		t.Error(s.Reason)
	}
}

// TestRandomClusters checks that each step keeps the rules, from any state and with
// any faults and wishes. Without further faults, the steps end at the desired size
// if there are enough nodes.
func TestRandomClusters(t *testing.T) {
	const seed = 25
	for trial := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, trial))
		v := randomView(r)
		for step := 0; ; step++ {
			s := Next(v)
			if s.Idle() {
				break
			}
			if step > 40 {
				t.Fatalf("trial %d: the steps never end: %+v: %s", trial, v, s.Reason)
			}
			before := describe(v)
			was := alive(v)
			if s.Transfer {
				v.Self = successorOf(v)
				if v.Self == 0 {
					t.Fatalf("trial %d: %s: no voter can lead", trial, before)
				}
				continue
			}
			alone := len(v.Members.Voters) == 1
			apply(&v, s.Change)
			if alone && !slices.Contains(v.Members.Voters, v.Self) {
				v.Self = v.Members.Voters[0] // the new single voter becomes the leader
			}
			n := len(v.Members.Voters)
			now := alive(v)
			switch {
			case n%2 != 1 || n > MaxVoters:
				t.Fatalf("trial %d: %s: %s: %d voters", trial, before, s.Reason, n)
			case 2*now <= n:
				t.Fatalf("trial %d: %s: %s: %d of %d voters respond", trial, before, s.Reason, now, n)
			case s.Swap && now <= was:
				t.Fatalf("trial %d: %s: %s: no more live voters than before", trial, before, s.Reason)
			case !slices.Contains(v.Members.Voters, v.Self):
				t.Fatalf("trial %d: %s: %s: the leader does not vote", trial, before, s.Reason)
			}
		}
		ready := 0
		for _, n := range v.Nodes {
			if n.Ready && n.Wish == NoWish && n.Silent == 0 && slices.Contains(v.Members.Learners, n.ID) {
				ready++
			}
		}
		if n := len(v.Members.Voters); n < v.Size && ready >= 2 {
			t.Fatalf("trial %d: %s: it stays at %d voters: %s", trial, describe(v), n, Next(v).Reason)
		}
	}
}

func describe(v View) string {
	return fmt.Sprintf("leader %d, %d wanted, %+v %+v", v.Self, v.Size, v.Members, v.Nodes)
}

func randomView(r *rand.Rand) View {
	v := View{Self: 1, Size: 1 + 2*r.IntN(3), MembersPublished: true, SinceSwap: time.Hour, Timing: timing}
	voters := 1 + 2*r.IntN(3)
	for id := uint64(1); id <= uint64(voters+r.IntN(5)); id++ {
		n := Node{ID: id, Name: fmt.Sprint("n", id), MemberFor: time.Hour, Wish: []Wish{NoWish, NoWish, NoWish, WishLeave, WishStandby, WishVoter}[r.IntN(6)]}
		if id > 1 && r.IntN(4) == 0 && (id > uint64(voters) || 2*(alive(v)+1) > voters) {
			n.Silent = time.Hour
		}
		if int(id) <= voters {
			v.Members.Voters = append(v.Members.Voters, id)
		} else {
			v.Members.Learners = append(v.Members.Learners, id)
			n.Ready = n.Silent == 0 && r.IntN(3) > 0
		}
		v.Nodes = append(v.Nodes, n)
	}
	for 2*alive(v) <= voters { // a leader has a majority
		for i := range v.Nodes {
			v.Nodes[i].Silent = 0
		}
	}
	return v
}

// alive returns the number of live voters.
func alive(v View) (n int) {
	for _, node := range v.Nodes {
		if node.Silent == 0 && slices.Contains(v.Members.Voters, node.ID) {
			n++
		}
	}
	return n
}

// successorOf returns the voter that leads after a transfer. Raft ignores wishes.
// So successorOf assumes the worst case, a voter that has to transfer leadership
// again.
func successorOf(v View) (to uint64) {
	for _, n := range v.Nodes {
		if n.ID != v.Self && n.Silent == 0 && slices.Contains(v.Members.Voters, n.ID) && (to == 0 || n.Wish == WishLeave || n.Wish == WishStandby) {
			to = n.ID
		}
	}
	return to
}

func apply(v *View, c consensus.Change) {
	m := &v.Members
	gone := func(list []uint64, ids []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(list), func(id uint64) bool { return slices.Contains(ids, id) })
	}
	m.Voters = append(gone(m.Voters, c.Demote), c.Promote...)
	m.Learners = append(gone(gone(m.Learners, c.Promote), c.Remove), append(slices.Clone(c.Add), c.Demote...)...)
	v.Nodes = slices.DeleteFunc(slices.Clone(v.Nodes), func(n Node) bool { return slices.Contains(c.Remove, n.ID) })
	for i := range v.Nodes {
		n := &v.Nodes[i]
		voter := slices.Contains(m.Voters, n.ID)
		if n.Wish == WishStandby && !voter || n.Wish == WishVoter && voter {
			n.Wish = NoWish
		}
		n.Ready = !voter && n.Silent == 0
	}
}

func TestTracker(t *testing.T) {
	var k Tracker
	look := func(at time.Duration, term, commit, match uint64, silent time.Duration) Node {
		k.Observe(at, consensus.Status{Term: term, Commit: commit, Last: commit + 1, Members: []consensus.MemberStatus{{ID: 4, Match: match, Silent: silent}}}, timing)
		n := Node{ID: 4}
		k.Fill(at, &n)
		return n
	}
	s := time.Second
	for _, c := range []struct {
		at                  time.Duration
		term, commit, match uint64
		silent, since       time.Duration
		ready               bool
	}{
		{100 * s, 7, 50, 0, 0, 0, false},
		{105 * s, 7, 60, 40, 0, 5 * s, false},
		{110 * s, 7, 70, 50, 0, 10 * s, true}, // it has stored the commit index of 100 s
		{115 * s, 7, 90, 50, 0, 15 * s, true},
		{120 * s, 7, 90, 69, 0, 20 * s, false}, // it falls behind
		{130 * s, 7, 90, 90, 0, 30 * s, true},
		{131 * s, 7, 90, 90, 3 * s, 31 * s, false}, // it was silent, so the test restarts
		{140 * s, 7, 90, 90, 0, 40 * s, false},
		{141 * s, 7, 90, 90, 0, 41 * s, true},
		{142 * s, 8, 90, 90, 0, 0, false}, // another election
	} {
		if n := look(c.at, c.term, c.commit, c.match, c.silent); n.MemberFor != c.since || n.Ready != c.ready {
			t.Errorf("at %v: a member for %v, ready %v, want %v, %v", c.at, n.MemberFor, n.Ready, c.since, c.ready)
		}
	}
	if d := k.SinceSwap(152 * s); d != 10*s {
		t.Errorf("the last swap was %v ago, want 10s: a new leader counts from its election", d)
	}
	k.RecordSwap(152 * s)
	if d := k.SinceSwap(153 * s); d != s {
		t.Errorf("the last swap was %v ago, want 1s", d)
	}
}

// TestStuckVoter looks at a voter that responds, but stores few entries or none.
func TestStuckVoter(t *testing.T) {
	const hung = consensus.HungAfter
	var k Tracker
	for _, c := range []struct {
		at, leaderStalled time.Duration
		match             uint64
		stuck             time.Duration
	}{
		{at: 0, match: 1},
		{at: hung, match: 2}, // it is slow, but makes progress
		{at: 2*hung - 1, match: 2},
		{at: 2 * hung, match: 2, stuck: hung},
		{at: 3 * hung, match: 2, leaderStalled: hung / 2}, // all disks may hang
		{at: 3*hung + 1, match: 2},
	} {
		voter := consensus.MemberStatus{ID: 2, Voter: true, Match: c.match}
		k.Observe(c.at, consensus.Status{Term: 1, Commit: 9, Stalled: c.leaderStalled, Members: []consensus.MemberStatus{voter}}, timing)
		n := Node{ID: 2}
		k.Fill(c.at, &n)
		if n.Stuck != c.stuck {
			t.Errorf("at %v: stuck for %v, want %v", c.at, n.Stuck, c.stuck)
		}
	}
}
