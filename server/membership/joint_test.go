package membership

import (
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus"
)

func TestDescribeJoint(t *testing.T) {
	type ids = []uint64
	names := map[uint64]string{1: "a", 2: "b", 3: "c", 4: "d", 5: "e", 6: "e"}
	for _, c := range []struct {
		from, to, connected ids
		stored              ids // nil unless the node leads
		want                string
	}{
		{nil, ids{1, 2, 3}, ids{1}, nil, ""},
		{ids{1}, ids{2}, ids{1}, nil, "from a to b is unfinished, and needs a majority of both: start, repair or reconnect b;"},
		{ids{1, 2, 3}, ids{1, 3, 4}, ids{1, 2}, nil, "reconnect 1 of c, d;"},
		{ids{1, 2, 3}, ids{1, 3, 4}, ids{1}, nil, "reconnect 1 of b, c and 1 of c, d;"},
		{ids{1, 2, 3}, ids{1, 3, 4}, ids{1, 2, 3, 4}, ids{1, 2}, "reconnect 1 of c, d;"},
		{ids{1, 2, 3}, ids{1, 3, 4}, ids{1, 2, 3, 4}, nil, "check the disks and links"},
		{ids{1, 5, 7}, ids{1, 6, 7}, ids{1, 6}, nil, "reconnect 1 of e (5), node 7;"},
	} {
		s := consensus.Status{ID: 1, Commit: 9}
		if c.stored != nil {
			s.Leader = 1
		}
		for _, id := range c.connected {
			m := consensus.MemberStatus{ID: id, Connected: true, Match: 9}
			if slices.Contains(c.stored, id) {
				m.Match = 10
			}
			s.Members = append(s.Members, m)
		}
		got := describeJoint(consensus.Members{Outgoing: c.from, Voters: c.to}, s, names)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
