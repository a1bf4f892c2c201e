package bulk

// This file reports which files an undo changes, and whose changes it takes back.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/fileset"
	"github.com/doozer-store/doozer/cmd/doozer/internal/tree"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
)

// Limits of the lists on stderr.
const (
	maxNames = 5 // of restored files, and of deleted ones, for each author
	lastRevs = 5 // changes that undo shows for a path
)

// share is the part of an undo that takes back the changes of one author.
type share struct {
	author            string
	revs              tree.Revs
	restored, deleted []string
}

// sharesOf divides plan by author, in the order of their first revs. A file can be in several shares.
func sharesOf(plan tree.Plan, byPath map[string][]*edit) []*share {
	byAuthor := map[string]*share{}
	for _, d := range plan {
		for _, e := range byPath[d.Name] {
			if byAuthor[e.credited] == nil {
				byAuthor[e.credited] = &share{author: e.credited}
			}
			s := byAuthor[e.credited]
			s.revs = append(s.revs, e.rev)
			if d.A == nil {
				s.deleted = append(s.deleted, d.Name)
			} else {
				s.restored = append(s.restored, d.Name)
			}
		}
	}
	for _, s := range byAuthor {
		slices.Sort(s.revs)
		s.revs = slices.Compact(s.revs)
		s.restored = slices.Compact(s.restored)
		s.deleted = slices.Compact(s.deleted)
	}
	return slices.SortedFunc(maps.Values(byAuthor), func(a, b *share) int { return slices.Compare(a.revs, b.revs) })
}

// warnShares prints a line for each share. restore and remove are the words for what happens
// to its files.
func (c *command) warnShares(shares []*share, restore, remove string) {
	for _, s := range shares {
		var parts []string
		if len(s.restored) > 0 {
			parts = append(parts, restore+" "+someAndMore(s.restored, maxNames))
		}
		if len(s.deleted) > 0 {
			parts = append(parts, remove+" "+someAndMore(s.deleted, maxNames))
		}
		c.Warn(fmt.Sprintf("rev %s by %s: %s", abridge(s.revs), cli.OrDash(s.author), strings.Join(parts, "; ")))
	}
}

// warnLastRevs prints the last changes of the files that arg names.
func (c *command) warnLastRevs(ctx context.Context, db *client.Client, arg string) error {
	log := c.logOf(ctx, db, fileset.Of(arg))
	found := false
	for ev, err := range log(client.Last(lastRevs), client.NoValues(), client.Thinned(func(int64) {})) {
		if err != nil {
			return err
		}
		found = true
		verb := "set"
		if ev.Del {
			verb = "deleted"
		}
		author, reason := etcdfile.Credit(ev.Path, ev.Author, ev.Message)
		line := fmt.Sprintf("rev %d by %s at %s: %s %s", ev.Rev, cli.OrDash(author), c.Stamp(ev.Time), verb, ev.Path)
		if reason != "" {
			line += " (" + reason + ")"
		}
		c.Warn(line)
	}
	if !found {
		c.Warn("the history has no change of this path")
	}
	return nil
}
