package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/restore"
)

func TestRecoveryVerdict(t *testing.T) {
	for _, c := range []struct {
		r               restore.Recovery
		lost, want, not string
	}{
		{restore.Recovery{Complete: true, Others: []string{"c"}}, "", "Safe: every acknowledged write", "later writes"},
		{restore.Recovery{}, "", "Unknown: whether later writes", "every acknowledged"},
		{restore.Recovery{}, "a", "Safe: all writes, up to", "all data"},
		{restore.Recovery{Doubtful: true}, "b c", "Not proven", "Safe"},
		{restore.Recovery{Others: []string{"e"}}, "b c d", "only b and c and d and e had", "not needed"},
	} {
		var out strings.Builder
		c.r.Name = "a"
		c.r.Restored = &restore.Result{}
		p := &program{stdout: &out}
		p.printRecovery(&c.r, "new", strings.Fields(c.lost))
		if got := out.String(); !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("want %q without %q, got:\n%s", c.want, c.not, got)
		}
	}
}

// A backup with a damaged history is not whole, alone or in an archive.
func TestVerifyDamagedHistory(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "a.backup.gz")
	data, err := os.ReadFile("../../test/release/testdata/36895c71/damaged.backup.gz")
	if err := errors.Join(err, os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, dir} {
		var out output.Buffer
		status := run([]string{"verify", path}, nil, &out, &out, nil)
		if got := out.String(); status != 0 || !strings.Contains(got, " incomplete, ") || strings.Contains(got, "whole") {
			t.Errorf("verify %s: status %d\n%s", path, status, got)
		}
	}
}
