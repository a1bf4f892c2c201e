package undo

import (
	"maps"
	"net"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client/tree"
)

// AuthorSummary describes the part of an undo that takes back the changes of one author.
type AuthorSummary struct {
	Author   string
	Revs     tree.Revs // of the author's changes
	Restored []string  // the paths that get an earlier value
	Deleted  []string  // the paths that the undo deletes
}

// summarizeByAuthor divides plan by author, in the order of their first revs. A file can be in
// several summaries.
func summarizeByAuthor(plan tree.Plan, byPath map[string][]*edit) []*AuthorSummary {
	byAuthor := map[string]*AuthorSummary{}
	for _, step := range plan {
		for _, e := range byPath[step.Path] {
			if byAuthor[e.shownAuthor] == nil {
				byAuthor[e.shownAuthor] = &AuthorSummary{Author: e.shownAuthor}
			}
			s := byAuthor[e.shownAuthor]
			s.Revs = append(s.Revs, e.rev)
			if step.Wanted == nil {
				s.Deleted = append(s.Deleted, step.Path)
			} else {
				s.Restored = append(s.Restored, step.Path)
			}
		}
	}
	for _, s := range byAuthor {
		slices.Sort(s.Revs)
		s.Revs = slices.Compact(s.Revs)
		s.Restored = slices.Compact(s.Restored)
		s.Deleted = slices.Compact(s.Deleted)
	}
	return slices.SortedFunc(maps.Values(byAuthor), func(a, b *AuthorSummary) int { return slices.Compare(a.Revs, b.Revs) })
}

// RevSummary says who has made a rev, when and why. Path is one of its files.
type RevSummary struct {
	Rev                   int64
	Time                  time.Time
	Path, Author, Message string
}

func summarizeRevs(edits revEdits) (revs []RevSummary) {
	for _, rev := range slices.Sorted(maps.Keys(edits)) {
		path := slices.Min(slices.Collect(maps.Keys(edits[rev])))
		e := edits[rev][path]
		revs = append(revs, RevSummary{rev, e.time, path, e.author, e.message})
	}
	return revs
}

// WithoutPort returns an author without its port. A client without a key gets a new one for each
// connection.
func WithoutPort(author string) string {
	if host, _, err := net.SplitHostPort(author); err == nil {
		return host
	}
	return author
}
