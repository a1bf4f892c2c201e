package archive

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/store"
)

// A backup is deleted together with its changes, once a newer readable backup is
// old enough.
func TestUnneeded(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a", 5, 10)
	record(t, dir, "b", 11, 20)
	record(t, dir, "c", 21, 30)
	tests := []struct {
		now  int64 // time of the newest backup
		keep time.Duration
		want string
	}{
		{30, 0, ""},
		{30, 25 * time.Second, "a"}, // changes before the first backup
		{30, 11 * time.Second, "a"},
		{30, 10 * time.Second, "b10 a b"}, {30, time.Nanosecond, "b10 a b"}, {31, time.Second, "b10 b20 a b c"},
	}
	const every = 10 * time.Second
	for _, tt := range tests {
		revs := []int64{10, 20, 30}
		if tt.now > 30 {
			revs = append(revs, tt.now)
		}
		d := open(t, dir, revs...)
		for i := range d.Backups {
			d.Backups[i].Path = filepath.Join(dir, fmt.Sprint("b", d.Backups[i].Rev))
			save(t, d.Backups[i].Path)
		}
		var got []string
		for _, path := range d.unneeded(t.Context(), every, tt.keep) {
			got = append(got, strings.TrimSuffix(filepath.Base(path), changesSuffix))
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("at %d, keeping %v: %q, want %s", tt.now, tt.keep, got, tt.want)
		}
		if err := os.Truncate(d.Backups[1].Path, 50); err != nil {
			t.Fatal(err)
		}
		d.Backups = d.Backups[:3]
		if got := d.unneeded(t.Context(), every, 9*time.Second); got != nil {
			t.Errorf("with a damaged backup: %q", got)
		}
	}
}

// TestUnneededClockAhead checks that backups that are still needed remain even if a
// node's clock is a year ahead, and that other backups are deleted as usual.
func TestUnneededClockAhead(t *testing.T) {
	const every, keep, year = 10 * time.Second, 30 * time.Second, 365 * 24 * time.Hour
	dir := t.TempDir()
	d := open(t, dir)
	for i := range int64(12) {
		b := backups(10 * i)[0]
		if i == 3 || i == 8 {
			b.Taken = b.Taken.Add(year)
		}
		b.Path = filepath.Join(dir, fmt.Sprint("b", b.Rev))
		save(t, b.Path)
		d.Backups = append(d.Backups, b)
		unneeded := d.unneeded(t.Context(), every, keep)
		for range unneeded {
			d.Backups = d.Backups[1:]
		}
		if want := min(int(i)+1, 4); len(d.Backups) < want || len(d.Backups) > want+1 {
			t.Errorf("after backup %d: %d backups remain, want %d", i, len(d.Backups), want)
		}
	}
}

// TestUntilBackup checks that backups keep their interval if the clock jumps.
func TestUntilBackup(t *testing.T) {
	const every, year = 6 * time.Hour, 365 * 24 * time.Hour
	for name, tt := range map[string]struct{ age, want time.Duration }{
		"correct clock":          {time.Hour, 5 * time.Hour},
		"clock a year ahead":     {year, every - year},
		"clock a year behind":    {-year, every},
		"no backup for a moment": {0, every},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := &Archiver{Every: every}
				file := func(name string, age time.Duration) string {
					path := filepath.Join(t.TempDir(), name)
					at := time.Now().Add(-age)
					if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, at, at)); err != nil {
						t.Fatal(err)
					}
					return path
				}
				if got := a.untilBackup(file("old", tt.age)); got != tt.want {
					t.Errorf("at the start: %v, want %v", got, tt.want)
				}
				latest := file("new", tt.age)
				if got := a.untilBackup(latest); got != every {
					t.Errorf("after a backup: %v, want %v", got, every)
				}
				time.Sleep(time.Hour)
				if got := a.untilBackup(latest); got != every-time.Hour {
					t.Errorf("an hour later: %v, want %v", got, every-time.Hour)
				}
			})
		})
	}
}

// TestBackupThatDoesNotLoad checks that a backup with a valid checksum but an invalid state
// replaces no other, and is reported.
func TestBackupThatDoesNotLoad(t *testing.T) {
	dir := t.TempDir()
	d := open(t, dir, 10, 20, 30)
	for i := range d.Backups {
		d.Backups[i].Path = filepath.Join(dir, fmt.Sprint(i))
		saveRecords(t, d.Backups[i].Path, func(put func(k, v []byte) error) error { return put([]byte("m"), nil) })
	}
	save(t, d.Backups[0].Path)
	if got := d.unneeded(t.Context(), time.Second, time.Second); got != nil {
		t.Errorf("unneeded: %q, want nothing", got)
	}
	var a Archiver
	for i, want := range []bool{true, false} {
		a.verify(t.Context(), d.Backups[i].Path)
		if got := a.Health().BackupOK; got != want {
			t.Errorf("after backup %d: BackupOK is %t, want %t", i, got, want)
		}
	}
	a.verify(t.Context(), d.Backups[0].Path)
	if err := os.Remove(d.Backups[0].Path); err != nil || a.Health().BackupOK {
		t.Errorf("BackupOK is still set after the removal of the backup: %v", err)
	}
}

// save writes the backup of an empty store.
func save(t *testing.T, path string) { saveRecords(t, path, store.New().Records) }

func saveRecords(t *testing.T, path string, records func(put func(k, v []byte) error) error) {
	t.Helper()
	var state bytes.Buffer
	size, err := checkpoint.WriteStream(&state, checkpoint.Meta{Index: 1}, records)
	if err != nil {
		t.Fatal(err)
	}
	head, err := backup.Header{Size: size}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, append(head, state.Bytes()...), 0o600); err != nil {
		t.Fatal(err)
	}
}
