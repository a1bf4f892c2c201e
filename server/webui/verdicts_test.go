package webui_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
)

// redisGroup is the state of a group with the master a and the replica b.
type redisGroup struct {
	conf     failover.Conf
	register failover.Register
	nodes    [2]failover.Node
	stats    [2]failover.Stat
}

// writeGroup writes the files of a healthy group after change has altered them.
func (w *world) writeGroup(session string, change func(*redisGroup)) {
	g := redisGroup{
		conf:     failover.NewConf(2),
		register: failover.Register{State: failover.Running, Node: "a", Addr: "a:1", Session: session},
		nodes:    [2]failover.Node{{Name: "a", Session: session}, {Name: "b", Session: session}},
		stats:    [2]failover.Stat{{Role: failover.RoleMaster, Gate: "open"}, {Role: failover.RoleReplica, Link: "up"}},
	}
	change(&g)
	p := failover.Paths("cache")
	epoch := w.txn("", client.SetOp(p.Conf(), g.conf.Encode()), client.SetOp(p.Register(), g.register.Encode()))
	var ops []client.Op
	for i, n := range g.nodes {
		g.stats[i].Epoch = epoch
		ops = append(ops, client.SetOp(p.Node(n.Name), n.Encode()), client.SetOp(p.Stat(n.Name), g.stats[i].Encode()))
	}
	w.txn("", ops...)
}

// redis shows a healthy group.
func (w *world) redis() {
	w.writeGroup(w.session().ID(), func(*redisGroup) {})
	w.open(w.url + "#/")
	w.click(".views a", "Redis")
	w.shows(".cluster header", "1 Redis group")
	w.shows(".card", "cache", "master", "replica")
}

// redisVerdicts checks that the overview shows each problem of a Redis group.
func (w *world) redisVerdicts() {
	id := w.session().ID()
	w.set("/redis/mine/conf", "maxmemory 1gb") // not a group
	w.set("/redis/cache/conf", string(failover.NewConf(2).Encode()))
	w.open(w.url)
	w.shows(".problem", "cache has no master")
	for _, row := range []struct {
		change func(*redisGroup)
		want   string
	}{
		{func(g *redisGroup) { g.stats[0].Warning = "no fence" }, "a: no fence"},
		{func(g *redisGroup) { g.stats[0].Gate = "closed" }, "rejects writes"},
		{func(g *redisGroup) { g.nodes[0].Session, g.register.Session = "ended", "ended" }, "lost the agent of its master"},
		{func(g *redisGroup) { g.nodes[1].Session = "ended" }, "b: its agent is dead"},
		{func(g *redisGroup) { g.conf.Nodes = 4 }, "lacks 2 servers"},
		{func(g *redisGroup) { g.stats[1].NoMaster = true }, "b can't reach a"},
		{func(g *redisGroup) { g.stats[1].Link = "down" }, "b: its link"},
		{func(g *redisGroup) { g.stats[1].Role = failover.RoleDown }, "b: its Redis is down"},
		{func(g *redisGroup) { g.stats[1].Note = "<b>full</b>" }, "b: <b>full</b>"},
		{func(g *redisGroup) { g.conf.Paused = true }, "paused"},
		{func(g *redisGroup) { g.conf.Sync, g.stats[0].Outside = 1, "h:1" }, "counts for WAIT"},
	} {
		w.writeGroup(id, row.change)
		w.shows(".problem", row.want)
	}
	w.writeGroup(id, func(*redisGroup) {})
	w.shows(".verdict", noProblems)
	w.redis()
	w.click(".views a", "Overview")

	w.set("/redis/cache/stat/c", string(failover.Stat{Session: id, Note: "can't join"}.Encode()))
	w.set("/redis/cache/hist/5", string(failover.Hist{To: "a", Ended: 1, AcceptedLoss: true}.Encode()))
	w.txn("", client.DelOp("/redis/cache/conf"))
	w.shows(".problem", "c waits: can't join", "no settings")
	w.screenshots("redis-1")
	w.click(".problem a", "Show")
	w.shows(".cluster header", "1 Redis group", "1 needs attention")
	w.shows(".card", "can't join", "no settings", "lost writes")
	w.screenshots("redis-2")
}

// failedChecks checks that the overview withdraws its verdict while it can't read a change.
func (w *world) failedChecks() {
	var broken atomic.Bool
	w.open(w.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if broken.Load() && r.URL.Path == "/v1/view" {
				http.Error(rw, "broken", http.StatusBadGateway)
				return
			}
			node.ServeHTTP(rw, r)
		})
	}))
	w.shows(".verdict", noProblems)
	broken.Store(true)
	w.set("/redis/cache/conf", string(failover.NewConf(2).Encode()))
	w.shows(".verdict", "Some checks failed")
	broken.Store(false)
	w.shows(".problem", "cache has no master")
}

// noProblems is the overview's verdict if no check has found one.
const noProblems = "No problems found"

// verdicts checks that the verdict is green only if all checks have run.
func (w *world) verdicts() {
	for _, row := range []struct{ change, want string }{
		{"", noProblems + ", good"},
		{"files.ready = false", "Checking …"},
		{"feed.state = 'connecting'", "Checking …"},
		{"feed.state = 'lost'", "Some checks failed"},
		{"files.data.unchecked = [{ kind: 'lock', reason: 'too many' }]", "Some checks failed"},
		{"files.age = 9000", "Some checks failed"},
		{"files.error = { message: 'timeout' }", "Some checks failed"},
		{"members.push({ id: 2, connected: true, match: 0 })", "Some checks failed"},
		{"members.push({ id: 2, connected: true, match: 9 })", noProblems + ", good"},
		{"files.error = { code: 'DENIED' }", "Only the nodes were checked"},
		{"files.error = feed.statusError = { code: 'DENIED' }", "Nothing was checked"},
		{"files.data.unfinished = { total: 1, rows: [{ silent: 0 }] }", "1 change is under way"},
		{"files.data.unfinished = { total: 1, rows: [{ silent: 1 }] }", "Not all instances respond"},
		{"feed.statusError = { code: 'DENIED' }", noProblems + " in what you may read"},
		{"files.data.unchecked = [{ kind: 'lock', denied: true }]", noProblems + " in what you may read"},
	} {
		var got string
		w.call("verdict", fmt.Sprintf(`import('/page/feed.js').then(({ feed }) => {
			const files = { ready: true, data: {} }, members = [{ id: 1, match: 9 }]
			Object.assign(feed, { state: 'live', statusError: null, status: { id: 1, leader: 1, hash: 'ab', members } })
			%s
			const { title, mood } = m.verdictOf([], 0, files)
			return mood === 'good' ? title + ', good' : title
		})`, row.change), &got)
		if got != row.want {
			w.t.Errorf("after %q: %q, want %q", row.change, got, row.want)
		}
	}
}

// members checks that a node is not down while the leader reaches it, and that the page
// never offers to spare a voter.
func (w *world) members() {
	var got struct {
		Down   []bool
		Margin string
	}
	w.call("members", `{
		const states = [{}, {}, {}, { connected: false }, { silent_ms: 9000 }]
		const members = states.map((state, i) => ({ id: i + 1, voter: true, connected: true, match: 9, ...state }))
		const all = m.membersOf({ id: 1, leader: 2, members })
		return { down: all.map((member) => Boolean(member.down)), margin: m.margin(all) }
	}`, &got)
	if fmt.Sprint(got.Down) != "[false false false false true]" || !strings.Contains(got.Margin, "doozer cluster ready") {
		w.t.Errorf("%+v", got)
	}
}
