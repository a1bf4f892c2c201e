package environ

import (
	"context"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/rollout"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// startupChoices has the settings among which an instance chooses for the first start.
type startupChoices struct {
	stored settings
	cached variables // nil without a usable cache
	// proved and failed are the settings that the lock's memo names, if they can be read.
	proved, failed settings
	isLocked       bool // an instance has its turn
}

// fallback returns the settings for a program that can't have the stored ones, and describes them.
//
// The proved settings serve only during a change. An application that was stopped, and whose
// database has moved since, must not come back with the old one.
func (s *startupChoices) fallback(cachePath string) (_ settings, description string) {
	isChanging := !s.proved.has(s.stored.variables) && (s.isLocked || s.failed.has(s.stored.variables))
	if isChanging && s.proved.variables != nil || s.proved.has(s.cached) {
		return s.proved, fmt.Sprintf("the variables of rev %d, which were proved last", s.proved.written)
	}
	return settings{variables: s.cached}, "the variables in " + cachePath + ", which may be outdated"
}

// chooseFirst returns the settings to start with, and the ones to go back to if those fail. The
// latter may be zero. err is that of readStartup.
func (c *command) chooseFirst(s *startupChoices, err error) (first, fallback settings, _ error) {
	if errors.Is(err, client.ErrDenied) {
		c.cache.deny()
	}
	isOutage := client.Retryable(err) || client.Unavailable(err) || errors.Is(err, context.DeadlineExceeded)
	if err != nil && !isOutage {
		return settings{}, settings{}, err
	}
	if err == nil {
		err = s.stored.unusable
	}
	fallback, description := s.fallback(c.cache.path)
	switch {
	case err != nil && fallback.variables != nil:
		c.Warn(cli.ErrorText(err) + "; starting " + c.argv[0] + " with " + description)
		return fallback, settings{}, nil
	case c.once, s.stored.has(fallback.variables):
		return s.stored, settings{}, err
	}
	return s.stored, fallback, err
}

// readStartup fills in s. After an error, it has what was read until then.
func (c *command) readStartup(ctx context.Context, s *startupChoices) error {
	if c.cache.path != "" {
		db, err := c.Open(ctx, client.WithoutWait()) // only to tell the store from others
		if err != nil {
			return err
		}
		defer db.Close()
		if s.cached, err = c.cache.load(db); err != nil {
			return err
		}
	}
	if s.cached != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cacheWait)
		defer cancel()
	}
	return c.WithUnbounded(ctx, func(ctx context.Context, db *client.Client) (err error) {
		c.cache.bind(db)
		if s.cached != nil { // again, because only now the cluster is known
			if s.cached, err = c.cache.load(db); err != nil {
				return err
			}
		}
		err = c.UntilReachable(ctx, func() (err error) {
			s.stored, err = c.readLatest(ctx, db)
			return err
		})
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, c.Timeout.Limit) // the program can start without the rest
		defer cancel()
		if c.takesTurns() {
			c.readLock(ctx, db, s)
		}
		for _, dir := range s.stored.dirs[1:] {
			if dir.Files == 0 {
				c.Warn(dir.Path + " has no files, so it overrides nothing")
			}
		}
		warnOfSubdirs(ctx, c.Env, db, c.dirs)
		return nil
	})
}

// readLock sets what s has of the lock. It leaves out what it can't read: the history may have
// dropped a rev, and the first turn reports a denial.
func (c *command) readLock(ctx context.Context, db *client.Client, s *startupChoices) {
	latest := s.stored.rev
	memo, _ := rollout.ReadMemo(ctx, db, c.lock, client.AtRev(latest))
	if memo.Proved <= 0 || max(memo.Proved, memo.Failed) > latest { // a copy from another store has later revs
		return
	}
	s.proved, _ = c.read(ctx, db, memo.Proved, latest)
	if s.proved.has(s.stored.variables) {
		return
	}
	entries, _ := readDir(ctx, db, livestate.EntryDir(c.lock), latest)
	s.isLocked = len(entries) > 0
	if !s.isLocked && memo.Failed > 0 {
		s.failed, _ = c.read(ctx, db, memo.Failed, latest)
	}
}
