package position

import (
	"encoding/json"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/stall"
	"github.com/doozer-store/doozer/redis/policy"
)

// memDir is a Dir whose writes end when late is false.
type memDir struct {
	stored, wanted []byte
	late           bool
	err            error
}

func (d *memDir) Load(_ string, v any) error { return json.Unmarshal(d.stored, v) }

func (d *memDir) Store(_ string, v any) error {
	d.wanted, _ = json.Marshal(v)
	if !d.late {
		d.stored = d.wanted
	}
	return d.err
}

func (d *memDir) Pending(string) bool { return d.late }

// master is a Redis with an append-only file, and its Recorder.
type master struct {
	*Recorder
	dir   memDir
	view  failover.View
	local policy.RedisState
	in    Info
}

// newMaster returns a master whose record has the offset 100 and the size 500.
func newMaster() *master {
	m := &master{
		view:  failover.View{Register: failover.Register{State: failover.Running, Node: "a"}},
		local: policy.RedisState{RunID: "1", Master: true, GateOpen: true, AOFEnabled: true, ReplID: "x", Offset: 100, Keys: 1},
		in:    Info{At: time.Unix(0, 0), Size: 500, BaseSize: 88},
	}
	m.Recorder = Open("a", &m.dir)
	m.look(syncTime)
	m.look(syncTime)
	return m
}

// look lets the agent check Redis after d, and returns the record on disk.
func (m *master) look(d time.Duration) Record {
	m.in.At = m.in.At.Add(d)
	m.Update(&m.view, &m.local, m.in)
	return Load[Record](&m.dir, RecordFile)
}

// restart returns the bid of the next process, whose file has the given size.
func (m *master) restart(size int64) failover.Bid {
	r := Open("a", &m.dir)
	local := policy.RedisState{RunID: "2", Source: failover.SourceUncheckedFile, AOFEnabled: true, Keys: 1}
	r.Recall(&local, Info{Size: size}, nil)
	return r.Bid(&m.view, &local)
}

func TestSmallerFileIsRecordedAtOnce(t *testing.T) {
	m := newMaster()
	m.in.Size = 200
	if p := m.look(time.Millisecond); p.Size > 200 {
		t.Errorf("after a rewrite, the record is %+v", p)
	}
}

func TestShortFile(t *testing.T) {
	if b := newMaster().restart(499); b.Source != failover.SourceCutFile {
		t.Errorf("the bid of a shortened file is %+v", b)
	}
}

func TestFailingFile(t *testing.T) {
	m := newMaster()
	m.in.Failing = true
	m.local.Offset = 200
	m.look(syncTime)
	next := policy.RedisState{ReplID: "y", SecondReplOffset: 201}
	m.HandedOver(&m.local, &next, m.in.At)
	m.Demoted(&m.local, m.in)
	if b := m.restart(500); b.Source != failover.SourceFailedFile || b.RecordedReplID != "x" || b.RecordedOffset != 100 {
		t.Errorf("while Redis can't write its file, the bid is %+v", b)
	}
	m.in.Failing = false
	m.in.Size = 900
	if p := m.look(syncTime); !p.FileIsOutdated {
		t.Errorf("before Redis has had time to sync, the record is %+v", p)
	}
	if p := m.look(syncTime); p.FileIsOutdated || p.Offset != 200 || p.Size != 900 {
		t.Errorf("afterwards, the record is %+v", p)
	}
}

func TestAdvance(t *testing.T) {
	for _, tt := range []struct {
		history string
		failing bool
		want    int64
	}{{"x", false, 200}, {"y", false, 100}, {"x", true, 100}} {
		m := newMaster()
		m.in.Failing = tt.failing
		m.look(time.Second)
		m.local.ReplID = tt.history
		m.local.Offset = 200
		m.Advance(&m.local, m.in.At)
		if p := Load[Record](&m.dir, RecordFile); p.Offset != tt.want || p.Size != 500 {
			t.Errorf("%+v: the record is %+v", tt, p)
		}
	}
}

// The disk may fail just before a switch ends, without the agent seeing it in between.
func TestFailureAtDemotion(t *testing.T) {
	m := newMaster()
	m.in.Failing = true
	m.Demoted(&m.local, m.in)
	if p := Load[Record](&m.dir, RecordFile); p.OrderlyStop {
		t.Errorf("the record is %+v", p)
	}
}

// A final record may land after it has been withdrawn.
func TestLateFinalRecord(t *testing.T) {
	m := newMaster()
	m.dir.late = true
	m.local.ShuttingDown = true
	m.look(time.Second)
	m.local.ShuttingDown = false
	m.local.GateOpen = false
	m.look(time.Second)
	withdrawal := string(m.dir.wanted)
	m.local.Offset++
	m.look(time.Second)
	if !m.CorrectionPending() || m.DiskError(&m.local) != "" || string(m.dir.wanted) != withdrawal {
		t.Errorf("Correcting is %t, Denied %q, and the next record %s", m.CorrectionPending(), m.DiskError(&m.local), m.dir.wanted)
	}
	m.dir.err = stall.ErrStalled
	m.look(time.Second)
	if m.DiskError(&m.local) == "" || m.DiskError(&policy.RedisState{Hung: true}) != "" {
		t.Error("a stall must deny writes, but is no reason for a Redis that hangs")
	}
	m.dir = memDir{stored: m.dir.wanted}
	if m.CorrectionPending() {
		t.Error("the gate waits although the record has landed")
	}
}

func TestNewMasterOnBadDisk(t *testing.T) {
	for _, tt := range []struct {
		history string
		err     error
		denied  bool
	}{{"y", stall.ErrStalled, true}, {"y", syscall.ENOSPC, false}, {"x", stall.ErrStalled, false}} {
		m := newMaster()
		m.dir.late = true
		m.dir.err = tt.err
		m.local.ReplID = tt.history
		m.look(syncTime)
		if why := m.DiskError(&m.local); (why != "") != tt.denied {
			t.Errorf("%+v: Denied = %q", tt, why)
		}
	}
}

func TestExcess(t *testing.T) {
	loaded := policy.RedisState{RunID: "2", AOFEnabled: true, Fenced: true}
	for _, tt := range []struct {
		name  string
		local policy.RedisState
		later Info
		want  int64
	}{
		{"a truncated file", loaded, Info{Size: 700, BaseSize: 88}, 600},
		{"a rewrite", loaded, Info{Size: 700, BaseSize: 300}, 700},
		{"a rewrite of the same data", loaded, Info{Size: 88, BaseSize: 88}, 88},
		{"a file that may be growing", policy.RedisState{RunID: "2", AOFEnabled: true}, Info{Size: 700, BaseSize: 88}, 700},
		{"a file that has shrunk since its record", policy.RedisState{RunID: "1", AOFEnabled: true, Fenced: true}, Info{Size: 700, BaseSize: 88}, 700},
	} {
		r := Open("a", &newMaster().dir)
		r.MeasureExcess(&tt.local, Info{Size: 600, BaseSize: 88}, func() (int64, bool) { return 500, true })
		if got := r.withoutExcess(&tt.local, tt.later).Size; got != tt.want {
			t.Errorf("%s: the size is %d, want %d", tt.name, got, tt.want)
		}
	}
}

// A server without an append-only file, whose history the store knows, causes no sync.
func TestNothingToRecord(t *testing.T) {
	var dir memDir
	r := Open("a", &dir)
	v := failover.View{Register: failover.Register{ReplID: "y"}}
	local := policy.RedisState{Master: true, ReplID: "y", ReplID2: "x"}
	r.Update(&v, &local, Info{})
	r.UpdateOrigin(&v, &local)
	if dir.wanted != nil {
		t.Errorf("the agent has written %s", dir.wanted)
	}
}
