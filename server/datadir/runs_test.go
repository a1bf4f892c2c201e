package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/proto/peerpb"
)

// starts opens the past of a directory and records the given number of starts.
func starts(t *testing.T, dir string, times int) *RunTracker {
	t.Helper()
	var runs *RunTracker
	for range times {
		var err error
		if runs, err = OpenRunTracker(dir); err != nil {
			t.Fatal(err)
		}
		if err := runs.RecordStart(true); err != nil {
			t.Fatal(err)
		}
	}
	return runs
}

func copyDir(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return to
}

// TestForgottenRuns checks that a peer accepts a known directory after any number
// of starts, and rejects older copies of the directory.
func TestForgottenRuns(t *testing.T) {
	const is = "a22ed7b115bcc57ff294c09f19f52d2d"
	dir := t.TempDir()
	starts(t, dir, 2)
	old := copyDir(t, dir)
	met := starts(t, dir, 1)
	peer := starts(t, t.TempDir(), 1)
	if err := peer.RecordPeer(2, is, met.Message()); err != nil {
		t.Fatal(err)
	}
	peerDir := copyDir(t, peer.dir)
	peer, err := OpenRunTracker(peerDir) // the runs of peers must survive a restart
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		of   *peerpb.Past
		lost bool
	}{
		{"the same run", met.Message(), false},
		{"a later run", starts(t, copyDir(t, dir), 1).Message(), false},
		{"many runs later", starts(t, copyDir(t, dir), 40).Message(), false},
		{"the copy", &peerpb.Past{Run: 2, Runs: met.Message().GetRuns()[:2]}, true},
		{"the copy, started", starts(t, copyDir(t, old), 1).Message(), true},
		{"the copy, started often", starts(t, copyDir(t, old), 40).Message(), true},
		{"a directory without a past", starts(t, t.TempDir(), 1).Message(), true},
		{"a node of the first version", nil, false},
	} {
		if run, lost := peer.CheckPeer(2, is, c.of); lost != c.lost {
			t.Errorf("%s: %v", c.what, run)
		}
	}
	if run, lost := peer.CheckPeer(2, strings.Repeat("0", 32), starts(t, t.TempDir(), 1).Message()); lost {
		t.Errorf("the runs of another incarnation were compared: %v", run)
	}
}

// TestRunsAreBounded checks that runs that are too old to compare are accepted.
func TestRunsAreBounded(t *testing.T) {
	p := &peerpb.Past{Run: 1000, Runs: make([]uint64, maxRunIDs)}
	if LacksRun(p, 1000-maxRunIDs, 7) || !LacksRun(p, 1001-maxRunIDs, 7) {
		t.Error("only the last runs should be compared")
	}
}

func TestLostDirectory(t *testing.T) {
	p := starts(t, t.TempDir(), 1)
	if err := p.Update(func(r *RunRecords) { r.Lost = "the reason" }); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenRunTracker(p.dir); err == nil || !strings.Contains(err.Error(), "the reason") || !strings.Contains(err.Error(), p.dir) {
		t.Errorf("openPast: %v", err)
	}
}

// TestTrouble checks that a problem survives a restart and is cleared when the peer
// connects again.
func TestTrouble(t *testing.T) {
	runs := starts(t, t.TempDir(), 1)
	if err := runs.SetTrouble(3, "an old copy"); err != nil {
		t.Fatal(err)
	}
	runs, err := OpenRunTracker(runs.dir)
	if err != nil || runs.Trouble(3) != "an old copy" {
		t.Fatalf("%q, %v", runs.Trouble(3), err)
	}
	if err := runs.RecordPeer(3, "", nil); err != nil || runs.Trouble(3) != "" {
		t.Errorf("%q, %v", runs.Trouble(3), err)
	}
}

func FuzzRunRecords(f *testing.F) {
	f.Add([]byte(`{"Founded":true,"Run":2,"Runs":["bd778a88e8d8917e","0764d150594d451f"],"Peers":{"2":{"Run":1,"ID":"75d98fbcc291fbf4"}}}`))
	f.Add([]byte(`{"Run":1,"Runs":[]}`))
	f.Add([]byte(`{"Run":1,"Runs":["x"]}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, data []byte) {
		var p RunTracker
		if p.records.decode(data) != nil {
			return
		}
		m := p.Message()
		for run := range min(m.GetRun(), 10) {
			LacksRun(m, run, 1)
		}
	})
}
