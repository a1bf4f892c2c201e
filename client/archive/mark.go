package archive

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/backup"
	"github.com/doozer-store/doozer/internal/sleep"
	"github.com/doozer-store/doozer/internal/wholefile"
)

// mark is the content of a mark file: the archive has every change up to Rev, and
// at Time the store had no later change. Marks distinguish a time without changes
// from a time without an archiver.
type mark struct {
	Format int       `json:"doozer_mark"`
	Rev    int64     `json:"rev"`
	Time   time.Time `json:"time"`

	path string
}

// write replaces the mark file.
func (m mark) write() error {
	m.Format = format
	line, err := encodeLine(m)
	if err != nil {
		return err
	}
	return wholefile.Write(m.path, m.path+backup.PartSuffix, line)
}

// addMark reads a mark file. It ignores damaged ones, since they contain no
// changes.
func (d *Dir) addMark(path string) error {
	line, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	m := mark{path: path}
	if validSum(line) && json.Unmarshal(line, &m) == nil && m.Format == format {
		d.marks = append(d.marks, m)
	}
	return nil
}

// quietUntil returns the last time at which rev is known to have been the store's
// newest rev, or 0.
func (d *Dir) quietUntil(rev int64) (last int64) {
	for _, m := range d.marks {
		if m.Rev == rev {
			last = max(last, m.Time.UnixNano())
		}
	}
	return last
}

// oldMarks returns the mark files that no longer matter, because the archive has
// later changes or marks.
func (d *Dir) oldMarks() (paths []string) {
	if len(d.Backups) == 0 {
		return nil
	}
	for _, m := range d.marks {
		if d.covering(m.Rev+1, nil) != nil || m.Time.UnixNano() < d.quietUntil(m.Rev) || m.Rev < d.Backups[0].Rev {
			paths = append(paths, m.path)
		}
	}
	return paths
}

// isPart reports whether the file name belongs to an incomplete file.
func isPart(name string) bool {
	return strings.HasSuffix(name, backupSuffix+backup.PartSuffix) || strings.HasSuffix(name, markSuffix+backup.PartSuffix)
}

// confirm regularly asks a majority for the current rev. record writes a mark once
// all changes up to that rev are in the archive. If the request fails, there is no
// new mark, and the archive still ends at the last one.
func (r *recorder) confirm(ctx context.Context) error {
	for sleep.For(ctx, markEvery) == nil {
		now, ok := r.a.now(ctx) // before the rev, so that the store had no later change at this time
		if !ok {
			continue
		}
		rev, err := r.a.DB.Rev(ctx)
		if err != nil {
			continue
		}
		select {
		case r.confirmed <- mark{Rev: rev, Time: now.UTC()}:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// writeMark writes a mark if all changes up to the confirmed rev are in the
// archive.
func (r *recorder) writeMark() error {
	m := r.latest
	if m.Rev == 0 || r.rev < m.Rev || len(r.pending) > 0 {
		return nil
	}
	r.latest = mark{}
	if r.a.markPath == "" {
		r.a.markPath = r.a.name() + markSuffix
	}
	m.Rev, m.path = r.from-1, r.a.markPath
	return m.write()
}
