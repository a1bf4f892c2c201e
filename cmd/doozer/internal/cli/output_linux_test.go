package cli

import (
	"io"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestStampOnTerminal checks that a printed time and its clock both select the change when they
// are pasted back. In a pipe, times stay in UTC.
func TestStampOnTerminal(t *testing.T) {
	tty, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		need.Skip(t, err.Error())
	}
	defer tty.Close()
	defer func(zone *time.Location) { time.Local = zone }(time.Local)
	time.Local = time.FixedZone("CET", 3600)
	changed := time.Date(2026, 1, 2, 9, 45, 7, 0, time.UTC)

	if got := New(nil, nil, io.Discard, io.Discard).Stamp(changed); got != "2026-01-02T09:45:07Z" {
		t.Errorf("in a pipe: %s", got)
	}
	shown := New(nil, nil, tty, io.Discard).Stamp(changed)
	for _, pasted := range []string{shown, shown[len("2026-01-02T"):len("2026-01-02T10:45:07")]} {
		got, err := archive.ParseTarget(pasted, changed.Add(time.Hour).Local())
		if err != nil || !got.Time.Truncate(time.Second).Equal(changed) {
			t.Errorf("%s selects %v, %v; want %v", pasted, got, err, changed)
		}
	}
}
