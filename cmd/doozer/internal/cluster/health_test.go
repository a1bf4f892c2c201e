package cluster

import (
	"bufio"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/readiness"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

var threeMembers = []client.Member{
	{ID: 1, Name: "n1", Addr: "10.0.0.1:8046", Voter: true},
	{ID: 2, Name: "n2", Addr: "10.0.0.2:8046", Voter: true},
	{ID: 3, Name: "n3", Addr: "10.0.0.3:8046", Voter: true},
}

// up returns a node of threeMembers that responded.
func up(id int, role client.Role, rev int64) client.NodeStatus {
	m := threeMembers[id-1]
	return client.NodeStatus{
		Addr: m.Addr, ID: m.ID, Name: m.Name, Reachable: true, Role: role, Term: 4, Rev: rev,
		DBSize: 3 << 20, LogSize: 64 << 20, Version: "v1.2.3", Epoch: 1, Members: threeMembers,
		ClusterID: []byte{0xab, 0xcd},
	}
}

// down returns a node that did not respond. Its name is known from the other nodes.
func down(id int, why string) client.NodeStatus {
	m := threeMembers[id-1]
	return client.NodeStatus{Addr: m.Addr, ID: m.ID, Err: errors.New(why)}
}

// askedLeader returns a follower that has contact with its leader, n1.
func askedLeader(id int) client.NodeStatus {
	n := up(id, client.RoleFollower, 120)
	n.Leader = 1
	n.Members = slices.Clone(threeMembers)
	n.Members[0].Match = 300
	return n
}

func with(n client.NodeStatus, change func(*client.NodeStatus)) client.NodeStatus {
	change(&n)
	return n
}

// printed returns what print writes to a pipe.
func printed(t *testing.T, print func(*cli.Env) error) string {
	t.Helper()
	return output.Written(t, func(out *bufio.Writer) error { return print(&cli.Env{Stdout: out}) })
}

// A rolling restart must not go on while the old n3 has the vote, and the new one its address.
func TestHealthAfterARejoin(t *testing.T) {
	members := append(slices.Clone(threeMembers), client.Member{ID: 4, Name: "n3", Addr: threeMembers[2].Addr})
	nodes := []client.NodeStatus{up(1, client.RoleLeader, 9), up(2, client.RoleFollower, 9), up(3, client.RoleLearner, 9)}
	nodes[2].ID = 4
	for i := range nodes {
		nodes[i].Members = members
	}
	got := printed(t, newHealth(nodes).print)
	for _, want := range []string{"3 of 4 reachable", "no: it is being replaced by n3 (4)"} {
		if !strings.Contains(got, want) {
			t.Errorf("the output lacks %q:\n%s", want, got)
		}
	}
}

func TestHealth(t *testing.T) {
	tests := []struct {
		name     string
		nodes    []client.NodeStatus
		majority bool
		leader   uint64
		want     string
	}{
		{
			"all healthy",
			[]client.NodeStatus{
				with(up(2, client.RoleFollower, 118), func(n *client.NodeStatus) { n.Age = 40 * time.Millisecond }),
				up(1, client.RoleLeader, 120), up(3, client.RoleFollower, 121),
			}, true, 1,
			`cluster abcd, epoch 1, 3 of 3 reachable, leader n1 (1)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    leader*   10.0.0.1:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 2  n2    follower  10.0.0.2:8046  118    2  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 3  n3    follower  10.0.0.3:8046  121    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
`,
		},
		{
			"one down, one not ready",
			[]client.NodeStatus{
				up(1, client.RoleLeader, 120), down(2, "connection\nrefused"),
				with(up(3, client.RoleFollower, 20), func(n *client.NodeStatus) { n.Age, n.NotReady = time.Minute, "catching up" }),
			}, true, 1,
			`cluster abcd, epoch 1, 2 of 3 reachable, leader n1 (1)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    leader*   10.0.0.1:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 2  n2    -         10.0.0.2:8046    -    -     -        -         -  -        no: connection\nrefused
 3  n3    follower  10.0.0.3:8046   20  100  1m0s  3.0 MiB  64.0 MiB  v1.2.3   yes, not ready: catching up
`,
		},
		{
			"no majority, other nodes known from one member list",
			[]client.NodeStatus{up(3, client.RoleCandidate, 120)}, false, 0,
			`cluster abcd, epoch 1, 1 of 3 reachable, NO LEADER among them

ID  NAME  ROLE       ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    -          10.0.0.1:8046    -    -     -        -         -  -        no: not asked
 2  n2    -          10.0.0.2:8046    -    -     -        -         -  -        no: not asked
 3  n3    candidate  10.0.0.3:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
`,
		},
		{
			"new cluster, other nodes not started yet",
			[]client.NodeStatus{
				with(up(1, client.RoleCandidate, 0), func(n *client.NodeStatus) {
					n.Members = []client.Member{{ID: 1, Name: "n1", Addr: n.Addr, Voter: true}, {ID: 2, Voter: true}, {ID: 3, Voter: true}}
				}),
				{Addr: "10.0.0.2:8046", Err: errors.New("connection refused")},
				{Addr: "10.0.0.3:8046", Err: errors.New("connection refused")},
			}, false, 0,
			`cluster abcd, epoch 1, 1 of 3 reachable, NO LEADER among them

ID  NAME  ROLE       ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    candidate  10.0.0.1:8046    0    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 -  -     -          10.0.0.2:8046    -    -     -        -         -  -        no: connection refused
 -  -     -          10.0.0.3:8046    -    -     -        -         -  -        no: connection refused
`,
		},
		{
			"only the other nodes reach the leader",
			[]client.NodeStatus{down(1, "no route to host"), askedLeader(2), askedLeader(3)}, true, 0,
			`cluster abcd, epoch 1, 2 of 3 reachable, LEADER NOT REACHABLE from here: n1 (1)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    -         10.0.0.1:8046    -    -     -        -         -  -        no: no route to host
 2  n2    follower  10.0.0.2:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 3  n3    follower  10.0.0.3:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
`,
		},
		{
			"a member whose id the client doesn't know",
			[]client.NodeStatus{
				up(1, client.RoleLeader, 120), up(2, client.RoleFollower, 120),
				{Addr: "10.0.0.3:8046", Err: errors.New("connection refused")},
			}, true, 1,
			`cluster abcd, epoch 1, 2 of 3 reachable, leader n1 (1)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    leader*   10.0.0.1:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 2  n2    follower  10.0.0.2:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 3  n3    -         10.0.0.3:8046    -    -     -        -         -  -        no: connection refused
`,
		},
		{
			"address of a replaced node",
			[]client.NodeStatus{
				up(1, client.RoleLeader, 120), up(2, client.RoleFollower, 120), up(3, client.RoleFollower, 120),
				{Addr: "10.0.0.9:8046", Err: errors.New("connection refused")},
			}, true, 1,
			`cluster abcd, epoch 1, 3 of 3 reachable, leader n1 (1)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    leader*   10.0.0.1:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 2  n2    follower  10.0.0.2:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 3  n3    follower  10.0.0.3:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 -  -     -         10.0.0.9:8046    -    -     -        -         -  -        no: connection refused; no member has this address
`,
		},
		{
			"no node responds",
			[]client.NodeStatus{{Addr: "10.0.0.9:8046", Err: errors.New("timed out")}}, false, 0,
			`cluster -, epoch -, 0 of 1 reachable, LEADER UNKNOWN

ID  NAME  ROLE  ADDRESS        REV  LAG  AGE  DB  LOG  VERSION  REACHABLE
 -  -     -     10.0.0.9:8046    -    -    -   -    -  -        no: timed out
`,
		},
		{
			"old leader that has not noticed the new one",
			[]client.NodeStatus{
				with(up(1, client.RoleLeader, 130), func(n *client.NodeStatus) { n.Term = 3 }),
				up(2, client.RoleFollower, 121), up(3, client.RoleLeader, 120),
			}, true, 3,
			`cluster abcd, epoch 1, 3 of 3 reachable, leader n3 (3)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    leader    10.0.0.1:8046  130    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 2  n2    follower  10.0.0.2:8046  121    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 3  n3    leader*   10.0.0.3:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
`,
		},
	}
	for _, tt := range tests {
		h := newHealth(tt.nodes)
		if h.majority != tt.majority || h.leader != tt.leader {
			t.Errorf("%s: majority %v, leader %d", tt.name, h.majority, h.leader)
		}
		if got := printed(t, h.print); got != tt.want {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

// Standbys respond, but don't count towards the majority.
func TestHealthStandbys(t *testing.T) {
	members := append([]client.Member{}, threeMembers...)
	members[2].Voter = false
	tests := []struct {
		name     string
		nodes    []client.NodeStatus
		majority bool
	}{
		{"a voter and the standby", []client.NodeStatus{up(1, client.RoleLeader, 9), up(3, client.RoleFollower, 9)}, false},
		{"both voters", []client.NodeStatus{up(1, client.RoleLeader, 9), up(2, client.RoleFollower, 9)}, true},
	}
	for _, tt := range tests {
		for i := range tt.nodes {
			tt.nodes[i].Members = members
		}
		h := newHealth(tt.nodes)
		if h.majority != tt.majority {
			t.Errorf("%s: majority %v, want %v", tt.name, h.majority, tt.majority)
		}
		for _, n := range h.json().Nodes {
			if n.Voter != (n.ID != 3) {
				t.Errorf("%s: node %d: voter %v", tt.name, n.ID, n.Voter)
			}
			if n.ID == 3 && n.Reachable && h.role(h.nodes[2]) != "standby" {
				t.Errorf("%s: role %q", tt.name, h.role(h.nodes[2]))
			}
		}
	}
}

// TestTwoClusters checks that nodes of two clusters are never shown as one cluster.
func TestTwoClusters(t *testing.T) {
	stranger := client.NodeStatus{
		Addr: "10.0.0.3:8046", ID: 1, Name: "n3", Reachable: true, Role: client.RoleLeader, Term: 2, Rev: 9, Version: "v1.2.3", Epoch: 1,
		Members: []client.Member{{ID: 1, Name: "n3", Addr: "10.0.0.3:8046", Voter: true}}, ClusterID: []byte{0xef},
	}
	found := newClusters([]client.NodeStatus{stranger, up(1, client.RoleLeader, 120), up(2, client.RoleFollower, 120)})
	want := `2 CLUSTERS: these nodes do not belong together

cluster abcd, epoch 1, 2 of 3 reachable, leader n1 (1)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG  VERSION  REACHABLE
 1  n1    leader*   10.0.0.1:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 2  n2    follower  10.0.0.2:8046  120    0  0.0s  3.0 MiB  64.0 MiB  v1.2.3   yes
 3  n3    -         10.0.0.3:8046    -    -     -        -         -  -        no: this address belongs to a node of cluster ef

cluster ef, epoch 1, 1 of 1 reachable, leader n3 (1)

ID  NAME  ROLE     ADDRESS        REV  LAG   AGE   DB  LOG  VERSION  REACHABLE
 1  n3    leader*  10.0.0.3:8046    9    0  0.0s  0 B  0 B  v1.2.3   yes
`
	if got := printed(t, found.print); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if err := found.err(); err == nil || !strings.Contains(err.Error(), "2 clusters: abcd, ef;") {
		t.Errorf("error %v", err)
	}
	j := found.json()
	if j.OK || !j.Majority || j.Cluster != "abcd" || len(j.Others) != 1 || !j.Others[0].OK || j.Others[0].Cluster != "ef" {
		t.Errorf("json: %+v", j)
	}
	one := newClusters([]client.NodeStatus{up(1, client.RoleLeader, 120), down(2, "why"), up(3, client.RoleFollower, 120)})
	if len(one) != 1 || one.err() != nil || !one.json().OK {
		t.Errorf("one cluster: %+v", one.json())
	}
	if none := newClusters([]client.NodeStatus{down(1, "why")}); len(none) != 1 || !errors.Is(none.err(), readiness.ErrNoAnswer) {
		t.Errorf("no cluster: %v", none.err())
	}
}

// If a backup is restored while the old nodes still run, two timelines of one
// cluster are served. A node of an older version does not report its history, but
// belongs to the timeline with its epoch.
func TestTwoTimelines(t *testing.T) {
	old := with(up(1, client.RoleLeader, 120), func(n *client.NodeStatus) { n.History = []byte{1} })
	older := up(2, client.RoleFollower, 120)
	restored := with(up(3, client.RoleLeader, 900), func(n *client.NodeStatus) {
		n.Epoch = 500
		n.History = []byte{2}
	})
	found := newClusters([]client.NodeStatus{old, older, restored})
	if err := found.err(); len(found) != 2 || err == nil || !strings.Contains(err.Error(), "01 (epoch 1) at 10.0.0.1:8046, 02 (epoch 500) at 10.0.0.3:8046") {
		t.Errorf("%d found: %v", len(found), err)
	}
	if found.json().OK {
		t.Error("two histories are OK")
	}
}

// TestLeaderOf checks that the error lists the reasons if no node responds.
func TestLeaderOf(t *testing.T) {
	gone := down(1, "connection refused")
	for _, c := range []struct {
		nodes []client.NodeStatus
		want  string // part of the error, "" for none
	}{
		{[]client.NodeStatus{gone, up(2, client.RoleLeader, 1)}, ""},
		{[]client.NodeStatus{gone, up(2, client.RoleFollower, 1)}, "no leader responds"},
		{[]client.NodeStatus{gone, askedLeader(2)}, ""},
		{[]client.NodeStatus{gone, down(2, "no route to host")}, "no node can be reached: 10.0.0.1:8046: connection refused; 10.0.0.2:8046: no route to host"},
	} {
		n, err := leaderOf(c.nodes)
		if c.want == "" != (err == nil) || err != nil && !strings.Contains(err.Error(), c.want) || err == nil && n.ID != 2 {
			t.Errorf("%v, %v; want %q", n.ID, err, c.want)
		}
	}
}

// TestMemberState checks that the state of a silent member includes the reason, if
// the leader knows it.
func TestMemberState(t *testing.T) {
	for _, c := range []struct {
		member memberJSON
		want   string
	}{
		{memberJSON{SilentMs: 300}, "ok"},
		{memberJSON{SilentMs: 300, Behind: 7, Wish: "leave"}, "7 log entries behind; wished: it leaves"},
		{memberJSON{SilentMs: 5000, Behind: 7}, "no answer for 5.0s"},
		{memberJSON{SilentMs: 5000, Trouble: "b can't be reached at h9:1"}, "no answer for 5.0s: b can't be reached at h9:1"},
	} {
		if got := c.member.state(); got != c.want {
			t.Errorf("%+v: %q, want %q", c.member, got, c.want)
		}
	}
}

func TestMemberIsNotOKWithoutEvidence(t *testing.T) {
	nodes := []client.NodeStatus{{ID: 3, NotReady: "quarantined"}}
	for want, m := range map[string]client.Member{
		"ok":                                    {ID: 2, Connected: true, Match: 7},
		"not connected":                         {ID: 2, Match: 7},
		"not ready: quarantined":                {ID: 3, Connected: true, Match: 7},
		"unknown: the leader has no report yet": {ID: 2, Connected: true},
		"two processes have its id":             {ID: 2, Connected: true, Match: 7, Trouble: "two processes have its id"},
	} {
		member := memberJSON{Doubt: doubt(m, 1, nodes)}
		if got := member.state(); got != want {
			t.Errorf("%+v: %q, want %q", m, got, want)
		}
	}
}

func TestDeposedLeaderDoesNotReportMembers(t *testing.T) {
	elected := up(2, client.RoleLeader, 1)
	elected.Term++
	if n, err := leaderOf([]client.NodeStatus{up(1, client.RoleLeader, 1), elected}); err != nil || n.ID != 2 {
		t.Errorf("node %d, %v; want the leader of the later term", n.ID, err)
	}
}

func TestHealthWide(t *testing.T) {
	h := newHealth([]client.NodeStatus{
		with(up(1, client.RoleLeader, 120), func(n *client.NodeStatus) { n.DiskFree = 5 << 30 }),
		down(2, "refused"), up(3, client.RoleFollower, 120),
	})
	h.wide = true
	const want = `cluster abcd, epoch 1, 2 of 3 reachable, leader n1 (1)

ID  NAME  ROLE      ADDRESS        REV  LAG   AGE       DB       LOG     FREE  VERSION  REACHABLE
 1  n1    leader*   10.0.0.1:8046  120    0  0.0s  3.0 MiB  64.0 MiB  5.0 GiB  v1.2.3   yes
 2  n2    -         10.0.0.2:8046    -    -     -        -         -        -  -        no: refused
 3  n3    follower  10.0.0.3:8046  120    0  0.0s  3.0 MiB  64.0 MiB        -  v1.2.3   yes
`
	if got := printed(t, h.print); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// Before a cluster has started, each running node lists the missing one without an address.
func TestMissingFirstMemberCountsOnce(t *testing.T) {
	starting := func(n *client.NodeStatus) {
		n.Members = []client.Member{{ID: 1}, {ID: 2}, {ID: 3}}
	}
	h := newHealth([]client.NodeStatus{
		with(up(1, client.RoleFollower, 0), starting),
		with(up(2, client.RoleFollower, 0), starting),
		{Addr: threeMembers[2].Addr, Err: errors.New("connection refused")},
	})
	if got := h.summary(0)[0]; !strings.Contains(got, "2 of 3 reachable") {
		t.Errorf("summary() = %q, want 2 of 3 reachable", got)
	}
}
