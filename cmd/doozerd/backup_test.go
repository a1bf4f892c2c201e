package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// TestBackupRefusals checks that each mistake in a command about backups causes an
// error of one line, and leaves no files behind.
func TestBackupRefusals(t *testing.T) {
	dir := t.TempDir()
	junk := filepath.Join(dir, "junk")
	full := filepath.Join(dir, "full")
	none := filepath.Join(dir, "none")
	if err := os.WriteFile(junk, []byte("no backup"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(full, "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	node := t.TempDir()
	if err := os.WriteFile(filepath.Join(node, "identity.json"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"verify"}, "name exactly one backup"},
		{[]string{"verify", none}, "no such file"},
		{[]string{"verify", junk}, "junk: damaged backup: it does not start with a backup header"},
		{[]string{"verify", "--filter", "exit 7", junk}, `--filter "exit 7": exit status 7`},
		{[]string{"restore"}, "--from is missing"},
		{[]string{"restore", junk}, "--from names the backup"},
		{[]string{"restore", "--from", junk, "--data-dir", none, "--to", "2999-12-23 15:04"}, "it is in the future: it is 2"},
		{[]string{"recover", full}, "--data-dir names the directory"},
		{[]string{"restore", "--from", junk}, "--data-dir is missing"},
		{[]string{"restore", "--from", junk, "--data-dir", none, "--to", "noon"}, `--to "noon": must be a rev, a time like`},
		{[]string{"restore", "--from", junk, "--data-dir", none}, "junk: damaged backup"},
		{[]string{"restore", "--from", junk, "--data-dir", full}, "full is not empty: it has data"},
		{[]string{"restore", "--from", junk, "--data-dir", "~/new"}, "write the whole path"},
		{[]string{"look"}, "name exactly one backup"},
		{[]string{"look", junk}, "junk: damaged backup"},
		{[]string{"verify", "--filter", "cat", junk}, `it does not start with a backup header after --filter "cat"`},
		{[]string{"look", full}, "full: it is not a directory of 'doozer archive'"},
		{[]string{"verify", full}, "full: it is not a directory of 'doozer archive'"},
		{[]string{"verify", node}, "not a backup: use 'doozer backup'"},
		{[]string{"restore", "--from", node, "--data-dir", none}, "not a backup: use 'doozer backup'"},
		{[]string{"look", none, "--to", "noon"}, `--to "noon": must be a rev, a time like`},
		{[]string{"recover"}, "--data-dir is missing"},
		{[]string{"recover", "--data-dir", none}, "is not a data directory"},
		{[]string{"recover", "--data-dir", full, "--lost", "b"}, "--into is missing"},
		{[]string{"recover", "--data-dir", node, "--into", none}, "spare.json has no good copy: omit this directory, or restore a backup"},
		{[]string{"recover", "--data-dir", full, "--data-dir", none, "--into", none}, "is not a data directory"},
		{[]string{"recover", "--data-dir", full, "--data-dir", none, "--reopen"}, "--reopen takes one --data-dir"},
	} {
		refused(t, c.args, nil, c.want)
	}
	if _, err := os.Stat(none); err == nil {
		t.Error("a restore that failed left a directory")
	}
}

func TestMoment(t *testing.T) {
	for s, want := range map[string]struct {
		rev  int64
		time time.Time
	}{
		"": {}, "4711": {rev: 4711}, "2026-01-02 15:04": {time: time.Date(2026, 1, 2, 15, 4, 0, 0, time.Local)},
	} {
		rev, at, err := parseMoment(s)
		if err != nil || rev != want.rev || !at.Equal(want.time) {
			t.Errorf("%q: %d, %v, %v", s, rev, at, err)
		}
	}
	if _, at, err := parseMoment("10m"); err != nil || time.Since(at) < 10*time.Minute || time.Since(at) > 11*time.Minute {
		t.Errorf("ten minutes ago: %v, %v", at, err)
	}
}

// TestLoading checks that the garbage collector is off only while a single backup
// is loaded, and that it stays on for an archive, or if GOGC is set.
func TestLoading(t *testing.T) {
	percent := func() int {
		now := debug.SetGCPercent(100)
		debug.SetGCPercent(now)
		return now
	}
	before := percent()
	for _, c := range []struct {
		from string
		env  []string
		want int
	}{
		{"store.backup", []string{"HOME=/"}, -1},
		{"-", nil, -1},
		{t.TempDir(), nil, before},
		{"store.backup", []string{"GOGC=50"}, before},
	} {
		p := &program{env: c.env}
		done := p.disableGC(c.from)
		during := percent()
		done()
		if during != c.want || percent() != before {
			t.Errorf("%s, %q: %d during the load and %d afterwards, want %d and %d", c.from, c.env, during, percent(), c.want, before)
		}
	}
}

// TestRestoreGC checks that the garbage collector is on again while a restore writes.
func TestRestoreGC(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	isOn := func() bool { return int64(gcMetric("/gc/gogc:percent").Uint64()) >= 0 }
	loaded, done := new(program).tuneRestoreGC("store.backup")
	defer done()
	if isOn() {
		t.Error("the collector is on while the backup is loaded, want it off")
	}
	loaded()
	if !isOn() {
		t.Error("the collector is off after the backup is loaded, want it on")
	}
}

// TestInterruptible checks that a signal that arrives twice within a moment, as
// timeout(1) sends it, still leaves time to clean up. Errors of the cleanup must be
// reported.
func TestInterruptible(t *testing.T) { synctest.Test(t, testInterruptible) }

func testInterruptible(t *testing.T) {
	stuck := errors.New("/data can't be removed")
	for _, c := range []struct {
		cleanup error
		want    string
	}{{nil, "interrupted: nothing was created"}, {stuck, "interrupted: /data can't be removed"}} {
		signals := make(chan os.Signal)
		p := &program{signals: signals}
		go func() { signals <- syscall.SIGINT }() // ends with the first receive
		err := p.interruptible(func(ctx context.Context) error {
			<-ctx.Done()
			signals <- syscall.SIGINT
			return errors.Join(fmt.Errorf("store.backup: %w", ctx.Err()), c.cleanup)
		})
		if err == nil || err.Error() != c.want {
			t.Errorf("after the same signal twice: %v, want %s", err, c.want)
		}
	}
}
