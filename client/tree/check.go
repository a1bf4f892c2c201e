package tree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// CheckTxn returns an error if a node would reject t for its paths, its sizes or the caller's
// rights. It changes nothing, because it makes the first condition of t false.
func CheckTxn(ctx context.Context, db *client.Client, t client.Txn) error {
	if len(t.If) == 0 {
		t.If = []client.Cond{{Path: t.Do[0].Path}}
	}
	t.If = slices.Concat([]client.Cond{client.Unchanged(t.If[0].Path, 0)}, t.If[1:])
	if err := sendCheck(ctx, db, t); !errors.Is(err, client.ErrRevMismatch) {
		return err
	}
	return nil
}

// sendCheck sends a transaction that changes nothing, so its outcome is never unknown.
func sendCheck(ctx context.Context, db *client.Client, t client.Txn) error {
	_, err := db.Txn(ctx, t)
	if errors.Is(err, client.ErrUnknownOutcome) {
		return cmp.Or(ctx.Err(), fmt.Errorf("%w: no response to a check; nothing was changed", client.ErrUnreachable))
	}
	return err
}

// RejectionError is the reason why the store would reject a part of an operation. Nothing was
// changed.
type RejectionError struct {
	Path string // of the file, or "" if no single file is the cause
	Err  error
}

func (e *RejectionError) Error() string {
	if e.Path == "" {
		return e.Err.Error() + "; nothing was changed"
	}
	return e.Path + ": " + e.Err.Error() + "; nothing was changed"
}

// Is reports whether target matches the cause. A RejectionError has no method Unwrap, because
// its text is complete.
func (e *RejectionError) Is(target error) bool { return errors.Is(e.Err, target) }

// AsRejection converts an error about one file of a transaction to a RejectionError. It returns
// other errors, and failed conditions, unchanged.
func AsRejection(err error) error {
	if part, ok := errors.AsType[*client.TxnError](err); ok && !errors.Is(err, client.ErrRevMismatch) {
		return &RejectionError{part.Path, part.Err}
	}
	return err
}

// batchChecker finds out whether the store would accept a sequence of transactions.
type batchChecker struct {
	db *client.Client
	// sizes has the sizes of the existing files that unchecked transactions change.
	sizes   map[string]int64
	deleted map[string]bool      // the files that the checked transactions delete
	shrunk  map[string]bool      // the directories above those files
	parents map[string]bool      // paths that are known not to be files
	longest int                  // the length of the longest value that a node has accepted
	limits  map[string]*dirUsage // by directory
	dirs    *dirCounter          // nil if directories don't count toward the limits
}

// dirUsage follows the size of a directory with a limit through the transactions.
type dirUsage struct {
	client.DirLimit
	now  int64 // the size after the checked transactions, in bytes
	peak int64 // the largest size after a transaction that grew it
}

func newBatchChecker(db *client.Client) *batchChecker {
	return &batchChecker{db: db, sizes: map[string]int64{}, deleted: map[string]bool{}, shrunk: map[string]bool{}, parents: map[string]bool{}}
}

// check checks the next transaction.
func (c *batchChecker) check(ctx context.Context, t client.Txn) error {
	if err := c.tryOps(ctx, t); err != nil {
		return AsRejection(err)
	}
	var created []string
	for _, op := range t.Do {
		if op.Del {
			c.deleted[op.Path] = true
			for dir := range parents(op.Path) {
				c.shrunk[dir] = true
			}
		} else if c.sizes[op.Path] == 0 {
			created = append(created, op.Path)
		}
	}
	if err := c.checkFree(ctx, created); err != nil {
		return AsRejection(err)
	}
	if err := c.checkParents(ctx, created); err != nil {
		return err
	}
	return c.count(ctx, t)
}

// tryOps calls CheckTxn. It sends a value only if all earlier values were shorter. It sends no
// conditions, because they name the same files.
func (c *batchChecker) tryOps(ctx context.Context, t client.Txn) error {
	t.If = nil
	t.Do = slices.Clone(t.Do)
	for i, op := range t.Do {
		if len(op.Value) <= c.longest {
			t.Do[i].Value = nil
		}
		c.longest = max(c.longest, len(op.Value))
	}
	return CheckTxn(ctx, c.db, t)
}

// checkFree returns an error if one of the paths is taken by a file, or by a directory
// that keeps a file.
func (c *batchChecker) checkFree(ctx context.Context, paths []string) error {
	var t client.Txn
	for _, path := range paths {
		if !c.shrunk[path] {
			t.If = append(t.If, client.Missing(path))
			continue
		}
		for f, err := range c.db.Walk(ctx, path+"/**", client.NoValues()) {
			if err != nil {
				return err
			}
			if !c.deleted[f.Path] {
				return &RejectionError{path, client.ErrIsDir}
			}
		}
	}
	if len(t.If) == 0 {
		return nil
	}
	return sendCheck(ctx, c.db, t)
}

// checkParents returns an error if one of the paths is below a file. It skips the
// directories that the caller may not read.
func (c *batchChecker) checkParents(ctx context.Context, paths []string) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxReads)
	for _, path := range paths {
		for dir := range parents(path) {
			if c.parents[dir] {
				break // those above it are known too
			}
			if dir == "/" || c.deleted[dir] {
				continue
			}
			c.parents[dir] = true
			g.Go(func() error {
				switch info, err := c.db.Stat(ctx, dir); {
				case err == nil && !info.IsDir:
					return &RejectionError{path, fmt.Errorf("%w: %s is a file", client.ErrNotDir, dir)}
				case !errors.Is(err, client.ErrNotExist) && !errors.Is(err, client.ErrNotDir) && !errors.Is(err, client.ErrDenied):
					return err
				}
				return nil
			})
		}
	}
	return g.Wait()
}

// count adds the changes of t to the sizes of the directories with limits.
func (c *batchChecker) count(ctx context.Context, t client.Txn) error {
	if c.limits == nil {
		limits, err := c.db.DirLimits(ctx)
		if err != nil {
			return err
		}
		c.limits = map[string]*dirUsage{}
		for _, l := range limits {
			c.limits[l.Dir] = &dirUsage{DirLimit: l, now: l.Used}
		}
		if len(limits) > 0 {
			c.dirs = &dirCounter{db: c.db, entries: map[string]int64{}}
		}
	}
	if c.dirs != nil {
		if err := c.dirs.read(ctx, t.Do); err != nil {
			return err
		}
	}
	type growth struct{ files, dirs int64 }
	grown := map[*dirUsage]growth{}
	add := func(path string, files, dirs int64) {
		for dir := range parents(path) {
			if usage := c.limits[dir]; usage != nil {
				grown[usage] = growth{grown[usage].files + files, grown[usage].dirs + dirs}
			}
		}
	}
	growDir := func(path string, bytes int64) { add(path, 0, bytes) }
	for _, op := range t.Do {
		before := c.sizes[op.Path]
		delete(c.sizes, op.Path)
		add(op.Path, -before, 0)
		if !op.Del {
			add(op.Path, store.FileSize(op.Path, t.Message, int64(len(op.Value))), 0)
		}
		switch {
		case c.dirs == nil:
		case op.Del && before > 0:
			c.dirs.count(op.Path, -1, growDir)
		case !op.Del && before == 0:
			c.dirs.count(op.Path, 1, growDir)
		}
	}
	for usage, g := range grown {
		usage.now += g.files + g.dirs
		if g.files > 0 && g.files+g.dirs > 0 { // a move may use the reserve for its directories
			usage.peak = max(usage.peak, usage.now)
		}
	}
	return nil
}

// checkDirLimits returns an error if the transactions would exceed the limit of a directory.
func (c *batchChecker) checkDirLimits() error {
	var full *dirUsage
	for _, usage := range c.limits {
		if usage.peak > usage.Limit && (full == nil || usage.Dir < full.Dir) {
			full = usage
		}
	}
	if full == nil {
		return nil
	}
	return &RejectionError{Err: fmt.Errorf("%w: directory %s would grow from %s to %s, and its limit is %s; delete files, or raise the limit in %s",
		client.ErrTooLarge, full.Dir, store.SizeText(full.Used), store.SizeText(full.peak), store.SizeText(full.Limit), store.LimitsFile)}
}

// parents yields the directories above path. The last one is the root.
func parents(path string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := strings.LastIndexByte(path, '/'); i > 0; i = strings.LastIndexByte(path[:i], '/') {
			if !yield(path[:i]) {
				return
			}
		}
		yield("/")
	}
}
