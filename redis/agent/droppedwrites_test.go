package agent

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// Each step changes fields of INFO. The agent is restarted before each.
func TestDroppedWriteDetector(t *testing.T) {
	const (
		drop    = "errors:1"
		restart = "run_id:next errors:0 link:down repl_backlog_active:0"
		link    = "link:up repl_backlog_active:1"
	)
	names := strings.NewReplacer(" ", "\n", "errors:", "unexpected_error_replies:", "link:", "master_link_status:",
		"start:", "repl_backlog_first_byte_offset:", "length:", "repl_backlog_histlen:", "offset:", "master_repl_offset:")
	for _, tt := range []struct {
		name    string
		steps   []string
		dropped bool
	}{
		{"no errors", []string{""}, false},
		{"an error", []string{drop}, true},
		{"an error of the next process", []string{"run_id:next " + drop}, true},
		{"the counter is reset", []string{drop, "errors:0"}, true},
		{"a partial resync", []string{drop, "link:down", "link:up"}, true},
		{"the backlog is full", []string{drop, "start:500 length:1000"}, true},
		{"it is enlarged", []string{drop, "start:500 length:1000 repl_backlog_size:9000"}, true},
		{"it is reduced", []string{drop, "start:40 length:20 repl_backlog_size:20"}, true},
		{"a quick full copy", []string{drop, "start:500", ""}, false},
		{"a full copy under load", []string{drop, "master_sync_in_progress:1", "master_sync_in_progress:0 start:500 length:1000"}, false},
		{"a failed copy", []string{drop, "master_sync_in_progress:1", "master_sync_in_progress:0"}, true},
		{"an error after the copy", []string{drop, "start:500", "errors:2"}, true},
		{"a restart with an RDB file", []string{drop, restart, link + " start:51"}, true},
		{"loading that file", []string{drop, restart + " loading:1 offset:0", "loading:0 offset:50", link + " start:51"}, true},
		{"a restart without it", []string{drop, restart + " offset:0", "", link + " start:500 length:1000"}, false},
		{"errors of a master", []string{"role:master errors:1", "role:slave"}, false},
		{"a promotion to save its data", []string{drop, "role:master", "role:slave"}, true},
	} {
		dir := t.TempDir()
		in := parseInfo(names.Replace("run_id:first role:slave offset:50 start:1 length:50 repl_backlog_size:1000 " + link))
		updateDetector(dir, in)
		for _, step := range tt.steps {
			maps.Copy(in, parseInfo(names.Replace(step)))
			updateDetector(dir, in)
		}
		if got := openDroppedWriteDetector(openRecords(dir)).record; got.DroppedWrites != tt.dropped {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}

// updateDetector passes an INFO to a new agent.
func updateDetector(dir string, in info) {
	r := openRecords(dir)
	openDroppedWriteDetector(r).update(in, false)
	r.wait()
}

// An agent finds a replica that has had errors before its start.
func TestInheritedErrors(t *testing.T) {
	for _, tt := range []struct {
		errors           string // the counter in each INFO
		warning, dropped bool
	}{
		{"3", true, false},
		{"3 3", true, false},
		{"3 0", false, false},
		{"3 4", false, true},
		{"3 0 1", false, true},
	} {
		dir := t.TempDir()
		for n := range strings.FieldsSeq(tt.errors) {
			updateDetector(dir, parseInfo("run_id:first\nrole:slave\nunexpected_error_replies:"+n))
		}
		s := openDroppedWriteDetector(openRecords(dir))
		var stat failover.Stat
		s.publish(&stat)
		if (s.warning() != "") != tt.warning || (stat.DroppedWrites != "") != tt.dropped || !stat.CountsErrors {
			t.Errorf("%s: the record is %+v, and the state %+v", tt.errors, s.record, stat)
		}
	}
}

// groupWithDroppedWrites returns a group whose second server has too few databases, and has dropped
// a write. Otherwise it would be the next master.
func groupWithDroppedWrites(t *testing.T, size int) (g *group, master, dropper *node) {
	t.Helper()
	g = newGroupWith(t, size, nil, func(n *node) {
		switch n.name {
		case "n1":
			n.cfg.Priority = 300
		case "n2":
			n.cfg.Priority = 200
			n.redis.Kill()
			n.redis.RunWith("--databases", "1")
		}
	})
	master, _ = g.awaitMaster(0)
	g.awaitReady(master)
	master.redis.Do("EVAL", "redis.call('SELECT', 1) return redis.call('SET', 'far', 1)", 0)
	dropper = g.node("n2")
	g.awaitDroppedWrites(dropper, true)
	return g, master, dropper
}

// awaitDroppedWrites waits until all agents see that the current process of n is a linked replica,
// with or without the note.
func (g *group) awaitDroppedWrites(n *node, want bool) {
	g.t.Helper()
	runID := n.redis.Info("run_id")
	for _, o := range g.nodes {
		o.until("it knows whether "+n.name+" has dropped writes", func() bool {
			v := o.agent.f.View()
			s, _ := v.Node(n.name)
			return s.Stat.RunID == runID && s.Stat.Link == "up" && (s.Stat.Note == droppedWritesNote) == want
		})
	}
}

func (g *group) switchTo(name string) error {
	_, err := failover.Ask(g.t.Context(), g.store.Client(), g.f, failover.Cmd{Verb: failover.VerbSwitch, To: name})
	return err
}

func TestOnlyAFullCopyHeals(t *testing.T) {
	t.Parallel()
	g, master, dropper := groupWithDroppedWrites(t, 2)
	dropper.redis.Save()
	dropper.redis.Kill()
	dropper.redis.Run() // with enough databases
	g.awaitDroppedWrites(dropper, true)
	if err := g.switchTo(dropper.name); !errors.Is(err, failover.ErrRefused) || !strings.Contains(err.Error(), "dropped writes") {
		t.Fatalf("switch: %v", err)
	}

	dropper.redis.Kill()
	dropper.redis.Wipe()
	dropper.redis.Run()
	g.awaitDroppedWrites(dropper, false)
	g.awaitReady(master)
	if err := g.switchTo(dropper.name); err != nil {
		t.Fatal(err)
	}
}

func TestFullCopyHealsARunningServer(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	master, _ := g.awaitMaster(0)
	g.awaitReady(master)
	other := g.others(master)[0]
	other.redis.Do("CONFIG", "SET", "replica-read-only", "no")
	other.redis.Do("SET", "list", "of another type")
	other.redis.Do("CONFIG", "SET", "replica-read-only", "yes")
	master.redis.Do("RPUSH", "list", 1)
	g.awaitDroppedWrites(other, true)
	other.redis.Master() // its agent makes it a replica again, by a full copy
	g.awaitDroppedWrites(other, false)
	g.awaitReady(master)
	if err := g.switchTo(other.name); err != nil {
		t.Fatal(err)
	}
}

func TestElectionAvoidsDroppedWrites(t *testing.T) {
	t.Parallel()
	g, master, dropper := groupWithDroppedWrites(t, 3)
	g.spread(master, "last")
	epoch := g.f.View().Epoch
	master.redis.Kill()
	next, v := g.awaitMaster(epoch)
	if lost := v.History[len(v.History)-1].Lost; next == dropper || len(lost) > 0 {
		t.Errorf("%s took over, with the losses %v", next.name, lost)
	}
}

func TestDroppedWritesAreTheLastResort(t *testing.T) {
	t.Parallel()
	g, master, dropper := groupWithDroppedWrites(t, 2)
	epoch := g.f.View().Epoch
	master.redis.Kill()
	_, v := g.awaitMaster(epoch)
	if lost := v.History[len(v.History)-1].Lost[dropper.name]; !strings.Contains(lost.Why, "writes may be lost") {
		t.Errorf("the history has %+v", lost)
	}
	master.redis.Wipe()
	master.redis.Run()
	g.awaitReady(dropper)
	if err := g.switchTo(master.name); err != nil {
		t.Fatal(err)
	}
	g.awaitReady(master) // it had the group's data, so it has no note
}

// The target's agent may not have noticed yet. If it has published no count, earlier errors don't count.
func TestHandOverChecksTheTarget(t *testing.T) {
	t.Parallel()
	master, target := redistest.Start(t), redistest.Start(t, "databases 1")
	target.Follow(master)
	master.Do("EVAL", "redis.call('SELECT', 1) return redis.call('SET', 'far', 1)", 0)
	target.Until("it has dropped the write", func() bool { return target.Info("unexpected_error_replies") != "0" })
	e := testEnv(t, replica.Target{Addr: master.Addr})
	h := handover{env: e, state: newObservedState(e)}
	to := e.redis.at(target.Addr)
	defer to.close()
	_, _, err := h.transfer(t.Context(), to, &failover.Stat{CountsErrors: true}, false)
	if err == nil || !strings.Contains(err.Error(), "dropped writes") || target.Info("role") != "slave" {
		t.Errorf("the result is %v, and the target is a %s", err, target.Info("role"))
	}
	h.resume(t.Context(), false)
	if _, _, err := h.transfer(t.Context(), to, &failover.Stat{}, false); err != nil {
		t.Errorf("without a published count: %v", err)
	}
}
