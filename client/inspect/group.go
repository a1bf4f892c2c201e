package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client/failover"
)

// Results of Group.Trouble. With ErrDeadMaster, the master accepts writes only until
// its gate closes. With the others, no server accepts writes.
var (
	ErrNoMaster   = errors.New("the group has no master")
	ErrDeadMaster = errors.New("the agent of the master is dead")
	ErrNoWrites   = errors.New("the master rejects writes")
)

// StateUnknown is the state of a group while the store can't answer.
const StateUnknown = "unknown"

// roleUnknown is the role of a server on which no live agent reports.
const roleUnknown = "unknown"

// Group is a group of Redis servers.
type Group struct {
	Group string `json:"group"`
	// State is "none" until the group has a register, and "unknown" if only the agents
	// answer.
	State  string `json:"state"`
	Epoch  int64  `json:"epoch"`
	Master string `json:"master,omitempty"`
	Addr   string `json:"addr,omitempty"`
	// MasterAlive reports whether the session of the master's agent is alive.
	MasterAlive bool   `json:"master_alive"`
	Prev        string `json:"prev,omitempty"`
	To          string `json:"to,omitempty"`
	Why         string `json:"why,omitempty"`
	Paused      bool   `json:"paused"`
	PauseWhy    string `json:"pause_why,omitempty"`
	// NoWrites is the reason why the master rejects writes. It is empty if the
	// master accepts them, or if there is no master.
	NoWrites string   `json:"no_writes,omitempty"`
	Nodes    []Server `json:"nodes"`
	// Outside lists the master's replicas that are not servers of the group.
	Outside []string `json:"outside,omitempty"`
	// Missing is the number of servers that a group with a first master lacks.
	Missing int `json:"missing,omitempty"`
	// NoConf reports that the settings of the group were deleted.
	NoConf bool `json:"no_conf,omitempty"`
	// Waiting lists running agents that have not joined the group.
	Waiting  []WaitingAgent `json:"waiting,omitempty"`
	Cmd      *Command       `json:"cmd,omitempty"`
	Problems []string       `json:"problems,omitempty"`

	sync    int             // the group's setting
	history []failover.Hist // oldest first
	// isInSwitch means that a switch that an operator has asked for has made progress within switchTime.
	isInSwitch bool
}

// WaitingAgent is an agent that has not joined its group, and the reason.
type WaitingAgent struct {
	Node string `json:"node"`
	Why  string `json:"why"`
}

// Command is a command that is pending or was rejected.
type Command struct {
	Verb  string `json:"verb"`
	To    string `json:"to,omitempty"`
	Epoch int64  `json:"epoch"`
	Error string `json:"error,omitempty"`
}

// Server is a Redis server, as its agent reports it.
type Server struct {
	Node   string `json:"node"`
	Master bool   `json:"master"`
	Addr   string `json:"addr"`
	// Role is what a live agent reports. Otherwise it is "unknown".
	Role   string `json:"role"`
	Offset int64  `json:"offset"`
	// LagBytes is the difference between the master's offset and this offset. LagMs
	// is the time since the replica last had all of the master's data. Both are set
	// only for replicas.
	LagBytes *int64 `json:"lag_bytes,omitempty"`
	LagMs    *int64 `json:"lag_ms,omitempty"`
	Link     string `json:"link,omitempty"`
	Gate     string `json:"gate,omitempty"`
	Session  string `json:"session"`
	Alive    bool   `json:"alive"`
	BeatMs   *int64 `json:"beat_age_ms,omitempty"`
	Epoch    int64  `json:"epoch"`
	Priority int    `json:"priority"`
	Sentinel string `json:"sentinel,omitempty"`
	Web      string `json:"web,omitempty"`
	Note     string `json:"note,omitempty"`

	// Notes are the parts of Note.
	Notes []string `json:"-"`
	// unchecked reports that the session of its agent could not be read.
	unchecked bool
	// waiting reports that a new agent is running, but can't register the node yet.
	waiting bool
}

// NewGroup returns the state of a group. agents has the sessions in the view.
func NewGroup(v *failover.View, agents Owners) *Group {
	g := &Group{
		Group: v.Group, State: "none", Epoch: v.Epoch, Prev: v.Register.Prev, To: v.Register.To, Why: v.Register.Why,
		Paused: v.Conf.Paused, PauseWhy: v.Conf.PauseWhy, Problems: v.Problems, Nodes: []Server{},
		sync: v.Conf.Sync, history: v.History,
	}
	if v.Epoch != 0 && v.HasConf {
		g.Missing = max(0, v.Conf.Nodes-len(v.Nodes))
	}
	if v.Epoch != 0 {
		g.State = string(v.Register.State)
		g.NoConf = !v.HasConf && len(v.Problems) == 0
	}
	if m, ok := v.Master(); ok {
		g.Outside = strings.Fields(m.Stat.Outside)
	}
	if v.Register.Writable() {
		g.Master, g.Addr = v.Register.Node, v.Register.Addr
		g.MasterAlive = !agents[v.Register.Session].Dead
		// A dead agent is reported separately.
		alive := *v
		alive.MasterAlive = true
		_, g.NoWrites = alive.Serving()
	}
	for _, n := range v.Waiting {
		if !agents[n.Session].Dead {
			g.Waiting = append(g.Waiting, WaitingAgent{Node: n.Name, Why: n.Stat.Note})
		}
	}
	if v.Cmd != nil {
		g.Cmd = &Command{Verb: v.Cmd.Verb, To: v.Cmd.To, Epoch: v.Cmd.Epoch, Error: v.Cmd.Error}
	}
	for i := range v.Nodes {
		g.Nodes = append(g.Nodes, newServer(v, &v.Nodes[i], agents))
	}
	return g
}

func newServer(v *failover.View, n *failover.NodeView, agents Owners) Server {
	master, _ := v.Master()
	j := Server{
		Node: n.Name, Master: v.Register.Writable() && n.Name == v.Register.Node, Addr: n.Addr, Role: n.Stat.Role, Offset: n.Stat.Offset, Link: n.Stat.Link,
		Gate: n.Stat.Gate, Session: n.Session, Epoch: n.Stat.Epoch, Priority: n.Priority, Sentinel: n.Agent, Web: n.Web,
	}
	for _, text := range []string{n.Stat.Note, n.Stat.LinkWhy, n.Stat.Warning} {
		if text != "" {
			j.Notes = append(j.Notes, text)
		}
	}
	j.Note = strings.Join(j.Notes, "; ")
	if j.Master {
		// The agents of the replicas may have seen a newer offset.
		for _, o := range v.Nodes {
			if o.Stat.ReplID == n.Stat.ReplID {
				j.Offset = max(j.Offset, o.Stat.MasterOffset)
			}
		}
	}
	if n.Stat.Role == failover.RoleReplica {
		j.LagMs = &n.Stat.LagMs
		if v.Register.Writable() {
			lag := max(cmp.Or(n.Stat.MasterOffset, master.Stat.Offset)-n.Stat.Offset, 0)
			j.LagBytes = &lag
		}
	}
	s := agents[n.Session]
	j.Alive = n.Session != "" && !s.Dead
	j.unchecked = s.Unknown
	j.waiting = n.Stat.Session != "" && !agents[n.Stat.Session].Dead
	if j.Alive && !j.unchecked {
		j.BeatMs = &s.BeatMs
	}
	formerMaster := j.unchecked && j.Role == failover.RoleMaster && !j.Master
	if !j.Alive && !j.waiting || formerMaster {
		j.Role = roleUnknown
	}
	return j
}

// Trouble returns why the group accepts no writes, or will soon accept none. It
// returns nil if the group works.
func (g *Group) Trouble() error {
	switch {
	case g.Master == "":
		return ErrNoMaster
	case !g.MasterAlive:
		return ErrDeadMaster
	case g.NoWrites != "":
		return ErrNoWrites
	}
	return nil
}

// Health sums up the state of a group. Lower is worse.
type Health int

// The grades of health.
const (
	Unavailable Health = iota // see Group.Trouble
	Degraded                  // it has a warning, or a server that does not take part fully
	Healthy
)

// Health returns the health of the group.
func (g *Group) Health() Health {
	lame := func(n Server) bool {
		unlinked := !n.Master && n.Link != "up"
		return n.Note != "" || unlinked
	}
	switch {
	case g.Trouble() != nil:
		return Unavailable
	case g.hasLastingFault(), slices.ContainsFunc(g.Nodes, lame):
		return Degraded
	}
	return Healthy
}

// hasLastingFault reports whether the group has a fault that no switch explains.
func (g *Group) hasLastingFault() bool {
	isLost := func(n Server) bool { return !n.Alive || n.Role == failover.RoleDown }
	return g.NoConf || g.Paused || g.syncAtRisk() || g.Missing+len(g.Problems)+len(g.Waiting) > 0 || slices.ContainsFunc(g.Nodes, isLost)
}

// isUnchecked reports whether it is unknown if the agents are alive.
func (g *Group) isUnchecked() bool {
	return slices.ContainsFunc(g.Nodes, func(n Server) bool { return n.unchecked })
}

// syncAtRisk reports whether a replica that can't take over may confirm writes.
func (g *Group) syncAtRisk() bool { return len(g.Outside) > 0 && g.sync > 0 }

// waitingLines returns the reasons of the agents that have not joined, each once.
func (g *Group) waitingLines() (lines []string) {
	names := make(map[string][]string)
	for _, w := range g.Waiting {
		names[w.Why] = append(names[w.Why], w.Node)
	}
	for _, w := range g.Waiting {
		switch nodes := names[w.Why]; {
		case len(nodes) == 1:
			lines = append(lines, "the agent of "+w.Node+" waits: "+w.Why)
		case nodes[0] == w.Node:
			lines = append(lines, "the agents of "+strings.Join(nodes, ", ")+" wait: "+w.Why)
		}
	}
	return lines
}

// noteNodes returns the names of the nodes with a note.
func (g *Group) noteNodes(note string) (names []string) {
	for i := range g.Nodes {
		if slices.Contains(g.Nodes[i].Notes, note) {
			names = append(names, g.Nodes[i].Node)
		}
	}
	return names
}

// commonNotes returns the notes that several nodes have. They are shown once for
// the group, not in each row.
func (g *Group) commonNotes() (lines []string) {
	for i := range g.Nodes {
		for _, note := range g.Nodes[i].Notes {
			if names := g.noteNodes(note); len(names) > 1 && names[0] == g.Nodes[i].Node && note != "" {
				lines = append(lines, strings.Join(names, ", ")+": "+note)
			}
		}
	}
	return lines
}

// Lines returns the lines above the table, which describe the group as a whole.
func (g *Group) Lines() []string {
	head := fmt.Sprintf("%s: %s, epoch %d: ", g.Group, g.State, g.Epoch)
	switch {
	case g.State == StateUnknown && g.Master != "":
		head = fmt.Sprintf("%s: doozer does not answer; the agents keep %s as the master, at %s", g.Group, g.Master, g.Addr)
	case g.State == StateUnknown:
		head = fmt.Sprintf("%s: doozer does not answer, and the current master is unknown; the last one was %s",
			cmp.Or(g.Group, "?"), cmp.Or(g.Prev, "not reported"))
	case g.Epoch == 0:
		head = g.Group + ": no master so far: it is chosen when all servers are there"
	case g.Master != "" && !g.MasterAlive:
		head += fmt.Sprintf("%s was the master, at %s; its agent is dead", g.Master, g.Addr)
	case slices.ContainsFunc(g.Nodes, func(n Server) bool { return n.Master && n.Role == failover.RoleDown }):
		head += fmt.Sprintf("%s was the master, at %s; its Redis is down", g.Master, g.Addr)
	case g.Master != "" && g.State == string(failover.Switching):
		head += fmt.Sprintf("%s at %s hands over", g.Master, g.Addr)
	case g.Master != "":
		head += fmt.Sprintf("%s is the master, at %s", g.Master, g.Addr)
	case g.Prev != "":
		head += "no master; the last one was " + g.Prev
	default:
		head += "no master"
	}
	if g.Why != "" {
		head += " (" + g.Why + ")"
	}
	lines := []string{head}
	if g.isUnchecked() {
		lines = append(lines, "not checked: the sessions of the agents can't be read, so they may be dead")
	}
	if g.Missing > 0 {
		lines = append(lines, "it lacks "+count(g.Missing, "server")+": add servers, or change the number with 'doozer redis conf nodes=N'")
	}
	if g.Paused {
		lines = append(lines, strings.TrimSuffix("paused: no failover begins by itself: "+g.PauseWhy, ": "))
	}
	if g.NoWrites != "" {
		lines = append(lines, "no writes: "+g.NoWrites)
	}
	if g.NoConf {
		lines = append(lines, fmt.Sprintf("no settings: agents use the defaults, and can't start; restore %s with 'doozer revert', or run 'doozer redis init'",
			failover.Paths(g.Group).Conf()))
	}
	if len(g.Outside) > 0 {
		lines = append(lines, "replicas outside the group: "+strings.Join(g.Outside, ", "))
	}
	if g.syncAtRisk() {
		lines = append(lines, "sync is at risk: a replica outside the group counts for WAIT, but can't take over; let it replicate from a replica")
	}
	lines = append(lines, g.waitingLines()...)
	if g.Cmd != nil {
		text := "a command waits: " + g.Cmd.Verb
		if g.Cmd.Error != "" {
			text = "the last command was refused: " + g.Cmd.Verb
		}
		if g.Cmd.To != "" {
			text += " to " + g.Cmd.To
		}
		if g.Cmd.Error != "" {
			text += ": " + g.Cmd.Error
		}
		lines = append(lines, text)
	}
	lines = append(lines, g.commonNotes()...)
	for _, p := range g.Problems {
		lines = append(lines, "not understood: "+p)
	}
	return lines
}

// ServerRow is a server as people see it. It omits the last report of a dead agent.
type ServerRow struct {
	Node  string   `json:"node"`
	Addr  string   `json:"addr"`
	Known bool     `json:"known"` // an agent reports on it
	Leads bool     `json:"leads"` // it is the master, and runs
	Role  string   `json:"role"`
	LagMs *int64   `json:"lag_ms,omitempty"`
	Link  string   `json:"link,omitempty"`
	Notes []string `json:"notes,omitempty"`
}

// Row returns the row of a server.
func (g *Group) Row(j *Server) ServerRow {
	r := ServerRow{Node: j.Node, Addr: j.Addr, Known: j.Alive || j.waiting, Role: roleUnknown}
	r.Leads = j.Master && j.Alive && j.Role != failover.RoleDown
	r.Notes = slices.DeleteFunc(slices.Clone(j.Notes), func(note string) bool { return len(g.noteNodes(note)) > 1 })
	if r.Known {
		r.Role, r.Link = j.Role, j.Link
	} else if g.State != StateUnknown {
		r.Notes = slices.Insert(r.Notes, 0, "its agent is dead")
	}
	if j.Alive && g.Master != "" {
		r.LagMs = j.LagMs
	}
	return r
}
