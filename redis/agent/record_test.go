package agent

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/position"
	"github.com/doozer-store/doozer/redis/replica"
	"github.com/doozer-store/doozer/redis/stream"
)

// record returns what the agent has recorded about the append-only file.
func (n *node) record() position.Record {
	return position.Load[position.Record](openRecords(n.cfg.Dir), position.RecordFile)
}

// recorder is a position.Recorder in a temporary directory.
type recorder struct {
	*position.Recorder
	node
}

// syncedRecords waits for each write, however slow the disk of the test is.
type syncedRecords struct{ recordFiles }

func (r syncedRecords) Store(name string, v any) error {
	defer r.wait()
	return r.recordFiles.Store(name, v)
}

func newRecorder(t *testing.T) *recorder {
	cfg := Config{Name: "a", Dir: t.TempDir()}
	return &recorder{position.Open(cfg.Name, syncedRecords{openRecords(cfg.Dir)}), node{cfg: cfg}}
}

// ledBy returns a view in which a node is the master.
func ledBy(name string) *failover.View {
	return &failover.View{Register: failover.Register{State: failover.Running, Node: name}}
}

func TestStrayMaster(t *testing.T) {
	for r, want := range map[failover.Register]bool{{Node: "a"}: false, {Node: "b", To: "a"}: false, {Node: "b"}: true} {
		file := newRecorder(t)
		for _, local := range []policy.RedisState{{AOFEnabled: true, ReplID: "x", Link: "up"}, {AOFEnabled: true, ReplID: "y", Master: true}} {
			if err := file.Update(&failover.View{Register: r}, &local, position.Info{}); err != nil {
				t.Fatal(err)
			}
		}
		if got := !file.record().OnlyReplicated; got != want {
			t.Errorf("with the register %s, the record shows a promotion: %t, want %t", r.Encode(), got, want)
		}
		byHand := policy.RedisState{AOFEnabled: true, ReplID: "z", Master: true, Source: failover.SourceUncheckedFile}
		err := file.Update(&failover.View{Register: r}, &byHand, position.Info{Ungated: true})
		if err != nil || file.record().OnlyReplicated {
			t.Errorf("with the register %s, an ungated master has the record %+v, %v", r.Encode(), file.record(), err)
		}
	}
}

func TestFinalPosition(t *testing.T) {
	file := newRecorder(t)
	record := func(base int64, final bool) {
		local := policy.RedisState{RunID: "1", Master: true, AOFEnabled: true, ReplID: "x", ShuttingDown: final}
		if err := file.Update(ledBy("a"), &local, position.Info{Size: 500, BaseSize: base}); err != nil {
			t.Fatal(err)
		}
	}
	var gained []byte // nil means that the agent can't read the file
	read := func(_, _ int64) ([]byte, error) {
		if gained == nil {
			return nil, fs.ErrPermission
		}
		return gained, nil
	}
	check := func(process string, keys, size int64, want string) {
		t.Helper()
		rs := policy.RedisState{RunID: process, Source: failover.SourceUncheckedFile, AOFEnabled: true, Keys: keys}
		file.Recall(&rs, position.Info{Size: size, BaseSize: 88}, read)
		b := file.Bid(ledBy("a"), &rs)
		cut := b.Source == failover.SourceCutFile
		if cut && b.RecordedReplID != "" {
			t.Errorf("a shortened file has a position: %+v", b)
		}
		if got := fmt.Sprint(rs.OrderlyStop, rs.OnlyRecordedHistory, cut); got != want {
			t.Errorf("with %d keys in %d bytes, Final, Held and cut are %s, want %s", keys, size, got, want)
		}
	}
	record(88, true)
	check("1", 1, 500, "false false false") // the same process
	check("2", 1, 500, "true true false")
	check("2", 1, 600, "true false false") // keys have expired since its promotion
	check("3", 0, 500, "true true false")  // a queue that has been emptied
	check("4", 1, 600, "false false false")
	check("5", 1, 400, "false false true")
	record(0, true) // by the process that has created the file
	check("6", 1, 588, "true true false")
	check("7", 1, 550, "false false true")
	gained = stream.Encode("DEL", "a")
	check("8", 1, 600, "true true false")
	check("9", 1, 1<<30, "false false false")
	gained = stream.Encode("DEL", "a", "b") // an operator has allowed writes again
	check("10", 1, 600, "false false false")
	record(88, false) // the next agent is about to open the gate
	check("11", 1, 500, "false false false")
}

// TestFinalSizeSurvivesRestart checks that the first process of a server and the next one agree on
// the size of its append-only file, and that the agent finds what the file has gained.
func TestFinalSizeSurvivesRestart(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, nil, "appendonly yes", "aof-timestamp-enabled yes")
	m, _ := g.awaitRecords(0)
	m.addExpiringKeys()
	m.stop()
	m.awaitExpiration()
	g.await("the floor is final", func(v failover.View) bool { return v.Nodes[0].Floor.OrderlyStopEpoch != 0 })
	e := testEnv(t, replica.Target{Addr: m.redis.Addr})
	e.cfg = m.cfg
	restart := func() *observedState {
		m.shutDown()
		m.redis.Run()
		e.records = openRecords(e.cfg.Dir)
		t.Cleanup(e.records.wait)
		s := newObservedState(e)
		m.until("it has loaded its file", func() bool {
			return s.reread(t.Context(), &failover.View{Conf: g.conf}) == nil && !s.local.Loading
		})
		return s
	}
	if s := restart(); !s.local.OrderlyStop {
		t.Errorf("the record %+v is not final for a file of %s bytes", m.record(), s.info["aof_current_size"])
	}
	file := aofReader{env: e}
	if size, ok := file.size(t.Context(), 1); ok {
		t.Errorf("a file with another base file is measured: %d bytes", size)
	}
	m.redis.Master()
	m.redis.Do("SET", "by hand", "1")
	if restart().local.OrderlyStop {
		t.Error("the record is final after a write")
	}
}

func TestReadParts(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"manifest": "file a seq 2 type b\nfile gone seq 1 type h\nfile b seq 2 type i startoffset 7\n",
		"a":        "0123",
		"b":        "456789",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	parts, err := listParts(filepath.Join(dir, "manifest"))
	if err != nil {
		t.Fatal(err)
	}
	for bounds, want := range map[[2]int64]string{{4, 6}: "45", {7, 10}: "789", {3, 6}: "", {7, 11}: ""} {
		got, err := readParts(parts, bounds[0], bounds[1])
		if string(got) != want || (err == nil) != (want != "") {
			t.Errorf("readParts(%v) = %q, %v; want %q", bounds, got, err, want)
		}
	}
}

// TestRecordKeepsUpWithFloor checks when a master's position is recorded, with max_lag_s=3.
func TestRecordKeepsUpWithFloor(t *testing.T) {
	file := newRecorder(t)
	v := ledBy("a")
	v.Conf.MaxLagS = 3
	for _, step := range []struct {
		ms       int64
		history  string
		gateOpen bool
		want     bool
	}{
		{1, "x", true, true},
		{500, "x", true, false},
		{1100, "x", true, true},
		{1200, "x", false, true},
		{1300, "y", false, false},
		{1400, "y", true, true},
	} {
		local := policy.RedisState{Master: true, AOFEnabled: true, ReplID: step.history, Offset: step.ms, GateOpen: step.gateOpen}
		if err := file.Update(v, &local, position.Info{At: time.UnixMilli(step.ms)}); err != nil {
			t.Fatal(err)
		}
		if got := file.record().Offset == step.ms; got != step.want {
			t.Errorf("%+v: recorded is %t", step, got)
		}
	}
}

// TestCrashOfJobQueue kills all servers just after a job has finished. One replica has missed
// that, and so has more keys than the master.
func TestCrashOfJobQueue(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil, "appendonly yes")
	m, v := g.awaitRecords(0)
	g.spread(m, "job")
	m.until("its agent knows the size of the file", func() bool { return m.record().Size > 0 })
	behind := g.others(m)[0]
	if in := parseInfo(behind.redis.Do("INFO")); in.ungated() {
		t.Errorf("a server with an agent counts as ungated: %v", in)
	}
	behind.redis.Kill()
	m.redis.Do("DEL", "job")
	m.redis.Kill()
	g.await("an election", func(v failover.View) bool { return v.Register.State == failover.Electing })
	behind.redis.Run()
	m.redis.Run()
	if next, _ := g.awaitMaster(v.Epoch); next != m {
		t.Fatalf("%s is the master, want %s", next.name, m.name)
	}
	g.awaitReplicas(m)
	if files := behind.savedFiles(); len(files) != 1 {
		t.Errorf("the replica has saved %q, want one copy", files)
	}
}
