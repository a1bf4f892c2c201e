package server

import (
	"slices"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// A partial list reads a rev at which only some of its files are still known. It returns those,
// and reports the others as gaps; see store.Store.FindPartial.

// checkPartial returns an error if the fields of a partial list contradict the rest of req.
func checkPartial(req *doozerpb.ListRequest) *doozerpb.Error {
	switch {
	case req.Partial && req.Glob == "":
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "a partial list needs a glob")
	case !req.Partial && (req.GapsOnly || req.Time != 0):
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "gaps_only and time need partial")
	case req.Time != 0 && req.Rev != -1:
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "a list at a time needs the rev -1")
	}
	return nil
}

// findPartial reads the next part of a partial list. It passes the files to take, and adds the
// gaps to p.
func (l *lister) findPartial(v state.View, p *wire.Page, space *pageSpace, take func(*store.Event) bool) (more bool, err *store.Error) {
	if l.req.Time != 0 && l.scan.Rev == 0 {
		l.scan.Rev, err = v.RevAt(l.glob, l.req.Time)
		if err != nil {
			return false, err
		}
	}
	if l.req.GapsOnly {
		take = nil
	}
	more, err = v.FindPartial(l.glob, &l.scan, take, func(found store.Gap) {
		gap := &doozerpb.Gap{Path: found.Path, IsDir: found.Dir, Oldest: found.Oldest, OldestTime: found.Time}
		switch {
		case gap.IsDir && gap.Path == l.glob.Literal():
			p.Gaps = mergeGap(p.Gaps, gap)
		case space.full() && gap.Path != space.last: // a page can't end within a path
			p.More = true
		default:
			p.Gaps = append(p.Gaps, gap)
			space.use(gap.Path, 0)
		}
	})
	// The callback for gaps can't stop the scan, so the scan may have passed the page's end.
	if p.More {
		l.scan.After = space.last
	}
	return more, err
}

// mergeGap puts gap first in list. It is the gap of the glob's first directory, which may
// occur many times, and out of order. So it takes no space, and can't end a page.
func mergeGap(list []*doozerpb.Gap, gap *doozerpb.Gap) []*doozerpb.Gap {
	if len(list) == 0 || list[0].Path != gap.Path {
		return slices.Insert(list, 0, gap)
	}
	if list[0].Oldest < gap.Oldest {
		list[0] = gap
	}
	return list
}
