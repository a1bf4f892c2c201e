package members

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus"
)

// leader is a Tracker with the view that it confirms.
type leader struct {
	Tracker
	v    View
	term uint64
}

// step returns the next step if the named nodes have stored index 10, and the others 9.
func (l *leader) step(stored string) Step {
	s := consensus.Status{Term: l.term, Last: 1000}
	for _, n := range l.v.Nodes {
		m := consensus.MemberStatus{ID: n.ID, Match: 9}
		if strings.Contains(stored, n.Name) {
			m.Match = 10
		}
		s.Members = append(s.Members, m)
	}
	l.Observe(0, s, timing)
	return l.Confirm(l.v, Next(l.v))
}

func TestConfirm(t *testing.T) {
	for _, c := range []struct {
		name, cluster string
		size          int
		needed        string
	}{
		{"swap", "a b c~standby | d+~voter", 3, "d"},
		{"remove the only voter", "a~leave | b+", 1, "b"},
		{"a replacement waits for no slow voter", "a b c d e! | f+", 5, "f"},
		{"grow", "a b c | d+ e+", 5, "d, e"},
		{"shrink", "a b c d e", 3, "b, c"},
		{"shrink that keeps a dead voter", "a b c! d~leave e~leave", 3, "b"},
		{"shrink to the leader", "a b c", 1, ""},
		{"transfer", "a~leave b c | d+", 3, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := &leader{v: view(c.cluster, c.size)}
			s := l.step("abcdef")
			if !s.Idle() || s.ProbeID == 0 || !strings.Contains(s.Reason, "waits for a majority") {
				t.Fatalf("no probe comes first: %+v", s)
			}
			l.RecordProbe(s.ProbeID, 10)
			s = l.step("")
			if c.needed != "" {
				if !s.Idle() || s.ProbeID != 0 || !strings.Contains(s.Reason, "waits for "+c.needed+" to") {
					t.Fatalf("it does not wait for %s: %+v", c.needed, s)
				}
				s = l.step(c.needed)
			}
			if got, want := show(s), show(Next(l.v)); got != want {
				t.Errorf("the step is %q (%s), want %q", got, s.Reason, want)
			}
		})
	}
}

func TestStandbysNeedNoProbe(t *testing.T) {
	for _, cluster := range []string{"a b c", "a b c | | d", "a b c | d~leave"} {
		l := &leader{v: view(cluster, 3)}
		if s := l.step(""); s.ProbeID != 0 || show(s) != show(Next(l.v)) {
			t.Errorf("%s: %+v", cluster, s)
		}
	}
}

func TestProbeCountsOnce(t *testing.T) {
	for name, event := range map[string]func(*leader){
		"an election":            func(l *leader) { l.term++ },
		"an attempt that failed": func(l *leader) { l.step("bc") },
		"another plan":           func(l *leader) { l.v.Size = 1 },
		"a needed voter's death": func(l *leader) { l.v.Nodes[2].Silent = timing.DeadAfter },
		"another step with the same nodes": func(l *leader) {
			l.v.Nodes[3].Name = "f"
			l.v.Nodes[3].ID = 6
			l.v.Members.Voters = []uint64{1, 2, 3, 5, 6}
		},
		"a canceled request": func(l *leader) {
			l.v.Size = 5
			l.step("")
			l.v.Size = 3
		},
	} {
		l := &leader{v: view("a b c d~leave e~leave", 3)}
		id := l.step("").ProbeID
		l.RecordProbe(id, 10)
		event(l)
		if s := l.step("bc"); s.ProbeID == 0 {
			t.Errorf("the probe still counts after %s: %+v", name, s)
		}
		l.RecordProbe(id, 10)
		if s := l.step("bc"); s.ProbeID == 0 {
			t.Errorf("a probe counts that is applied after %s: %+v", name, s)
		}
	}
}
