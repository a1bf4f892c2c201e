package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestFinishRejoinAfterACrash interrupts FinishRejoin after each of its steps.
func TestFinishRejoinAfterACrash(t *testing.T) {
	// The old node lacks nodes.json, which must not be taken from the new one.
	oldFiles := []string{LogDir + "/1.wal", StateFile, StateFile + ".redo", joinFile, peersFile, pastFile, spareFile, IdentityFile}
	errCrash := errors.New("crash")
	for steps, crashed := 0, true; crashed; steps++ {
		dir := t.TempDir()
		for _, name := range oldFiles {
			path := filepath.Join(dir, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("old"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		stage, err := BeginRejoin(dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := JoinIncarnation(stage, "c"); err != nil {
			t.Fatal(err)
		}
		if err := FinishRejoin(dir); err != nil || !exists(dir, LogDir) {
			t.Fatalf("before the commit, FinishRejoin has moved the log or failed: %v", err)
		}
		hex := strings.Repeat("ab", 16)
		id := &Identity{Format: IdentityFormat, Name: "c", ID: 4, Incarnation: hex, Bootstrap: hex, First: []uint64{1, 2, 3}}
		id.Succeed(&Identity{ID: 3}, time.Now())
		if err := errors.Join(SaveRoster(stage, map[uint64]KnownPeer{1: {Name: "a"}}), (&Spare{Identity: id}).Save(stage), id.Save(stage)); err != nil {
			t.Fatal(err)
		}

		left := steps
		err = finishRejoin(dir, func(from, to string) error {
			if err := move(from, to); err != nil || left > 0 {
				left--
				return err
			}
			return errCrash
		})
		crashed = errors.Is(err, errCrash)
		if err := FinishRejoin(dir); err != nil {
			t.Fatalf("after step %d: %v", steps, err)
		}

		for _, name := range oldFiles {
			if b, err := os.ReadFile(filepath.Join(dir, id.Aside, name)); string(b) != "old" {
				t.Errorf("after step %d, %s was set aside as %q, %v", steps, name, b, err)
			}
			if name != IdentityFile && name != spareFile && exists(dir, name) {
				t.Errorf("after step %d, the new node has %s", steps, name)
			}
		}
		if got, err := readIdentity(dir); err != nil || got.ID != 4 {
			t.Errorf("after step %d, the identity is %+v, %v", steps, got, err)
		}
		if peers, err := readPeers(dir); len(peers) != 1 {
			t.Errorf("after step %d, the roster is %v, %v", steps, peers, err)
		}
		if exists(stage, joinFile) {
			t.Errorf("after step %d, the next rejoin would have the same incarnation", steps)
		}
	}
}
