package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/backup"
)

// Suffixes of file names.
const (
	backupSuffix  = ".backup.gz"
	changesSuffix = ".changes"
	markSuffix    = ".mark"
)

// Backup is a backup in an archive. Its header has the range of its revs.
type Backup struct {
	Path string
	backup.Header
}

// changeFile describes a file with changes, as Open has found it.
type changeFile struct {
	path string
	info fs.FileInfo // of the file before it was read
	Header
	start       int64       // offset of the first block
	size        int64       // offset after the last complete block
	to          int64       // the file has all changes from From to this rev
	last        int64       // time of the last change
	newest      fingerprint // the last change; zero if its block is damaged
	damage      error       // damage of the block at offset size, or nil
	isTruncated bool        // the file ends within the block at offset size, which is intact so far
}

// isCurrent reports whether c describes its whole file, and that has not changed since.
func (c *changeFile) isCurrent() bool {
	now, err := os.Stat(c.path)
	return err == nil && now.Size() == c.size && now.ModTime().Equal(c.info.ModTime())
}

// Dir is the state of an archive when it was opened. Archivers may continue to
// write to it.
type Dir struct {
	Backups      []Backup // in order of rev
	changeFiles  []changeFile
	marks        []mark
	badMarks     []string // paths of damaged marks
	damagedFiles []damagedFile
}

// damagedFile describes a file that is damaged as a whole or at its end.
type damagedFile struct {
	err error
	rev int64 // the file may have changes up to this rev
}

// Damaged returns an error for each file that is ignored as a whole or at its end.
func (d *Dir) Damaged() (list []error) {
	for _, f := range d.damagedFiles {
		list = append(list, f.err)
	}
	return list
}

// Warnings describes the signs that changes are missing at the end, besides those that
// Damaged reports. A file that is cut off is normal for a copy that was made while an archiver ran.
func (d *Dir) Warnings() (list []string) {
	var end int64
	if b, ok := d.newest(); ok {
		end, _ = d.reachableEnd(b.Rev)
	}
	for _, c := range d.changeFiles {
		switch {
		case c.From > end+1:
			list = append(list, fmt.Sprintf("%s is not used, because the changes from rev %d to %d are missing", c.path, end+1, c.From-1))
		case c.isTruncated && !d.continuesAfter(c.to) && d.fileCovering(c.to+1, nil) == nil:
			list = append(list, fmt.Sprintf("%s is cut off after rev %d, as if it was copied while it was written", c.path, c.to))
		}
	}
	if err := d.CheckEnd(); err != nil {
		list = append(list, err.Error())
	}
	for _, path := range d.badMarks {
		list = append(list, path+" is damaged, so the last changes may be missing unnoticed; it has no data, and can be removed")
	}
	return list
}

// CheckEnd returns an error if a mark shows that the archive has had later changes than
// it can restore.
func (d *Dir) CheckEnd() error {
	b, ok := d.newest()
	if !ok || len(d.marks) == 0 {
		return nil
	}
	end, _ := d.reachableEnd(b.Rev)
	m := slices.MaxFunc(d.marks, func(a, b mark) int { return cmp.Compare(a.Rev, b.Rev) })
	if m.Rev <= end {
		return nil
	}
	return fmt.Errorf("the archive ends at rev %d, but %s shows that it had reached rev %d: "+
		"the changes from rev %d to %d are missing; a copy of a running archive may lack the last few seconds",
		end, m.path, m.Rev, end+1, m.Rev)
}

// Gaps describes the changes that are missing between the ranges. The revs that a restore
// has skipped are no gap.
func (d *Dir) Gaps() (list []string) {
	for i := 1; i < len(d.Backups); i++ {
		b, next := d.Backups[i-1], d.Backups[i]
		end, _ := d.reachableEnd(b.Rev)
		marked := slices.ContainsFunc(d.marks, func(m mark) bool { return end < m.Rev && m.Rev < next.Oldest })
		if end < next.Oldest && (marked || !restoredBetween(b, next, next.Oldest-end)) {
			list = append(list, fmt.Sprintf("changes are missing between rev %d and %s", end, next.Path))
		}
	}
	return list
}

// Timeline is the part of an archive between two restores of the store.
type Timeline struct {
	Backups []Backup // in order of rev; never empty
	End     int64    // all higher revs belong to later timelines
}

// Timelines returns the timelines that have a backup, in order.
func (d *Dir) Timelines() (list []Timeline) {
	start := 0
	for i, b := range d.Backups {
		if i+1 == len(d.Backups) {
			return append(list, Timeline{d.Backups[start:], math.MaxInt64})
		}
		next := d.Backups[i+1]
		if end, _ := d.reachableEnd(b.Rev); restoredBetween(b, next, next.Oldest-end) {
			list = append(list, Timeline{d.Backups[start : i+1], max(end, next.Oldest-1)})
			start = i + 1
		}
	}
	return nil
}

// restoredBetween reports whether the store was restored between two backups. jump is the number
// of revs between them that the archive lacks.
//
// Two restores in quick succession may get the same epoch. But the later one begins 1.6 million revs
// higher for each second between them, and no cluster writes nearly that fast.
func restoredBetween(b, next Backup, jump int64) bool {
	const (
		minJump      = 1_000_000
		maxWriteRate = 500_000 // per second
	)
	if b.Epoch != next.Epoch {
		return true
	}
	seconds := next.Taken.Sub(b.Taken).Seconds()
	return seconds > 0 && float64(jump) > max(minJump, seconds*maxWriteRate)
}

// Cluster returns the id of the cluster in hex, or "" if there is no backup. It returns an
// error if there are files of several clusters or histories, whose changes a restore would mix.
func (d *Dir) Cluster() (string, error) {
	b, ok := d.newest()
	if !ok {
		return "", nil
	}
	if other := d.otherCluster(b.Cluster); other != "" {
		return "", fmt.Errorf("%s and %s belong to different clusters: give each cluster's files their own directory", b.Path, other)
	}
	if err := d.checkForks(); err != nil {
		return "", err
	}
	return b.Cluster, nil
}

// Open reads an archive. An existing directory without archive files is an empty
// archive. Open ignores damaged files, because other files may have the same
// changes; Damaged lists them.
func Open(path string) (*Dir, error) { return reopen(path, nil) }

// reopen is like Open, but doesn't read a change file again if it is in known, and unchanged.
func reopen(path string, known []changeFile) (*Dir, error) {
	d := &Dir{}
	addChanges := func(file string) error {
		i := slices.IndexFunc(known, func(c changeFile) bool { return c.path == file })
		if i < 0 || !known[i].isCurrent() {
			return d.addChanges(file)
		}
		d.changeFiles = append(d.changeFiles, known[i])
		return nil
	}
	// The marks come first, so that none is ahead of the changes while an archiver runs. The
	// backups come last, because an archiver deletes changes once it has a later backup.
	err := cmp.Or(d.addAll(path, markSuffix, d.addMark), d.addAll(path, changesSuffix, addChanges), d.addAll(path, backupSuffix, d.addBackup))
	if err != nil {
		return nil, err
	}
	slices.SortFunc(d.Backups, func(a, b Backup) int { return cmp.Or(cmp.Compare(a.Rev, b.Rev), a.Taken.Compare(b.Taken)) })
	slices.SortFunc(d.changeFiles, func(a, b changeFile) int { return cmp.Compare(a.From, b.From) })
	for _, c := range d.changeFiles {
		if c.isTruncated && d.continuesAfter(c.to) {
			c.damage = fmt.Errorf("%w: the block at offset %d is incomplete", ErrDamaged, c.size)
		}
		if c.damage != nil && d.fileCovering(c.to+1, nil) == nil { // otherwise another file has these changes
			d.damagedFiles = append(d.damagedFiles, damagedFile{fmt.Errorf("%s: %w", c.path, c.damage), c.to + 1})
		}
	}
	return d, nil
}

// addAll calls add for each file in dir whose name has the suffix.
func (d *Dir) addAll(dir, suffix string, add func(file string) error) error {
	names, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name.Name(), suffix) {
			continue
		}
		file := filepath.Join(dir, name.Name())
		switch err := add(file); {
		case err == nil, errors.Is(err, fs.ErrNotExist): // an archiver may have deleted the file in the meantime
		case errors.Is(err, ErrDamaged), errors.Is(err, backup.ErrDamaged):
			d.damagedFiles = append(d.damagedFiles, damagedFile{fmt.Errorf("%s: %w", file, err), math.MaxInt64})
		default:
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}

// continuesAfter reports whether a mark or a change file shows that the archive has had changes
// after rev. A file that ends there has then lost them. It was not just copied too early.
func (d *Dir) continuesAfter(rev int64) bool {
	return slices.ContainsFunc(d.marks, func(m mark) bool { return m.Rev > rev }) ||
		slices.ContainsFunc(d.changeFiles, func(c changeFile) bool { return c.From > rev+1 })
}

// Exclude keeps a backup out of all plans because it can't be loaded; err is the
// reason.
func (d *Dir) Exclude(b Backup, err error) {
	d.Backups = slices.DeleteFunc(d.Backups, func(other Backup) bool { return other.Path == b.Path })
	d.damagedFiles = append(d.damagedFiles, damagedFile{fmt.Errorf("%s: %w", b.Path, err), b.Rev})
}

func (d *Dir) addBackup(file string) error {
	in, err := backup.Open(context.Background(), file, "") // reads only the beginning
	if err != nil {
		return err
	}
	defer in.Close()
	h, err := backup.ReadHeader(in.Reader)
	if err != nil {
		return err
	}
	d.Backups = append(d.Backups, Backup{file, h})
	return nil
}

// addChanges determines which revs a change file has. Its last block may be
// incomplete, because the archiver is still writing it, or was when it was killed or the file
// was copied.
func (d *Dir) addChanges(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	c := changeFile{path: file, info: info}
	if c.Header, c.start, err = readHeader(f); err == errHeaderIncomplete {
		return nil
	} else if err != nil {
		return err
	}
	c.size, c.to = c.start, c.From-1
	for {
		b, ok, err := readBlock(f, c.size, info.Size())
		if err != nil {
			return err
		}
		if !ok {
			if c.size < info.Size() && !inUse(file) {
				c.isTruncated = isCut(f, b, info.Size())
				if !c.isTruncated {
					c.damage = fmt.Errorf("%w: the block at offset %d has a wrong length", ErrDamaged, c.size)
				}
			}
			break
		}
		if _, next, err := readBlock(f, b.end(), info.Size()); err != nil {
			return err
		} else if !next {
			c.newest, c.damage = b.lastChange(f, c.Epoch)
			if errors.Is(c.damage, ErrDamaged) {
				break
			} else if c.damage != nil {
				return c.damage
			}
		}
		c.size = b.end()
		c.to = b.rev
		c.last = b.time
	}
	if c.to >= c.From || c.damage != nil || c.isTruncated {
		d.changeFiles = append(d.changeFiles, c)
	}
	return nil
}

// fileCovering returns the file that has the changes of rev and extends to the highest
// rev, or nil if no file has them. It ignores the files in skip.
func (d *Dir) fileCovering(rev int64, skip map[string]bool) (found *changeFile) {
	for i := range d.changeFiles {
		c := &d.changeFiles[i]
		if c.From <= rev && rev <= c.to && !skip[c.path] && (found == nil || c.to > found.to) {
			found = c
		}
	}
	return found
}

// reachableEnd returns the last rev (to) that can be reached from rev without a gap in the
// changes. last is the last time at which to is known to have been the store's
// newest rev, or 0 if there are neither changes nor marks.
func (d *Dir) reachableEnd(rev int64) (to, last int64) {
	for i := range d.changeFiles { // in the order of their first revs
		if c := &d.changeFiles[i]; c.From <= rev+1 && c.to > rev {
			rev, last = c.to, c.last
		}
	}
	return rev, max(last, d.quietUntil(rev))
}

// resumeAfter returns the rev after which an archiver continues. That is the last
// rev before the first gap that the store can still fill, since it has the changes
// after oldest. If there is no such gap, it is the last rev of the archive. The
// archive must have a backup.
func (d *Dir) resumeAfter(oldest int64) (to int64) {
	for _, b := range d.Backups {
		if b.Rev <= to {
			continue
		}
		if to > 0 && to >= oldest {
			return to
		}
		to, _ = d.reachableEnd(b.Rev)
	}
	return to
}

// newest returns the backup with the highest rev, or false without backups.
func (d *Dir) newest() (Backup, bool) {
	if len(d.Backups) == 0 {
		return Backup{}, false
	}
	return d.Backups[len(d.Backups)-1], true
}

// Range is a part of a store's history that an archive covers without a gap.
type Range struct {
	From, To int64
	// Since is the time of the first backup in the range. Until is the time up to
	// which the archive is complete. While an archiver runs, Until is a few seconds
	// ago, even if nothing changes.
	Since, Until time.Time
}

// Ranges returns the ranges that can be restored. The history in the first backup
// may reach back further.
func (d *Dir) Ranges() (list []Range) {
	for _, b := range d.Backups {
		to, last := d.reachableEnd(b.Rev)
		until := b.Time
		if last != 0 {
			until = time.Unix(0, last).UTC()
		}
		if n := len(list); n > 0 && b.Oldest <= list[n-1].To {
			if to > list[n-1].To {
				list[n-1].To, list[n-1].Until = to, until
			}
			continue
		}
		list = append(list, Range{From: b.Rev, To: to, Since: b.Time, Until: until})
	}
	return list
}
