package archive

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/internal/format/records"
	"github.com/doozer-store/doozer/store"
)

// Health describes the work of an Archiver, for monitoring.
type Health struct {
	// Confirmed is the last time, by this machine's clock, at which the archive was known
	// to have all changes. It is zero until the first confirmation.
	Confirmed time.Time
	// BackupOK reports whether the last backup that was due has loaded, and still exists.
	BackupOK bool
}

// Health returns the current health. It may be called while Run runs.
func (a *Archiver) Health() Health {
	var h Health
	if path := a.goodBackup.Load(); path != nil {
		_, err := os.Stat(*path)
		h.BackupOK = err == nil
	}
	if at := a.confirmed.Load(); at != nil {
		h.Confirmed = *at
	}
	return h
}

// verify loads the newest backup, which is at path, and records the result. A backup that
// doesn't load is kept, because a restore may still save most of it.
func (a *Archiver) verify(ctx context.Context, path string) bool {
	err := load(ctx, path)
	if ctx.Err() != nil {
		return false
	}
	a.verified = path
	if err != nil {
		a.log(fmt.Sprintf("%s does not load, so older backups are kept: %v", path, err))
		a.goodBackup.Store(nil)
		return false
	}
	a.goodBackup.Store(&path)
	return true
}

// load builds a store from a backup, as a restore would. A checksum is not enough: it
// doesn't show whether the node wrote a valid state.
func load(ctx context.Context, path string) error {
	in, err := backup.Open(ctx, path, "")
	if err != nil {
		return err
	}
	defer in.Close()
	if _, err := backup.ReadHeader(in.Reader); err != nil {
		return err
	}
	state, err := records.NewReader(in.Reader)
	if err != nil {
		return err
	}
	l := store.NewLoader()
	if err := records.Each(state.Next, l.Add); err != nil {
		return err
	}
	_, err = l.Finish(0)
	return err
}
