package client

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// Gap is a file or directory that can't be read as far back as a call has asked. It is not the same
// as the gap of a Watch, which is a range of missed changes.
type Gap struct {
	Path string
	// Dir means that files at any depth below Path were deleted, and the history no longer has
	// their names. A file there that a partial Walk omits may have existed: Get shows whether it did.
	Dir bool
	// Oldest and Since are as in Reach.
	Oldest int64
	Since  time.Time
}

type partialOption func(Gap)

// Partial lets a Walk with AtRev succeed although the history of some files no longer reaches back
// to that rev. The Walk yields the other files, and calls fn for each file or directory that it
// can't read. It may report a directory more than once. The result may show only a part of a
// transaction. Other reads ignore this option.
//
// If the history drops a deletion during the walk, only a later call of Gaps may report its
// directory. If nothing at all is known at the rev, the error is still ErrTooLate.
func Partial(fn func(Gap)) ReadOption { return partialOption(fn) }

func (o partialOption) read(c *ReadConfig) { c.Partial = o }

// Gaps returns what a Walk with Partial would report at the rev of AtRev, without reading the files.
func (c *Client) Gaps(ctx context.Context, glob string, opts ...ReadOption) ([]Gap, error) {
	cfg := ReadConfigOf(opts...)
	return c.gaps(ctx, &doozerpb.ListRequest{Glob: glob, Rev: cfg.Rev}, cfg)
}

// RevAt returns a rev for a Walk with Partial, at which all known files of glob are as they
// were at the time t. It fails with ErrTooLate if nothing is known at that time.
func (c *Client) RevAt(ctx context.Context, glob string, t time.Time, opts ...ReadOption) (int64, error) {
	const beforeAll, afterAll = 1, 1 << 62 // nanoseconds
	since1970 := t.Sub(time.Unix(0, 0))    // unlike UnixNano, it doesn't overflow
	// A request with a Time must have the Rev -1. gaps replaces it with the rev that the node
	// chose.
	req := &doozerpb.ListRequest{Glob: glob, Rev: -1, Time: int64(min(max(since1970, beforeAll), afterAll))}
	gaps, err := c.gaps(ctx, req, ReadConfigOf(opts...))
	if err != nil {
		return 0, err
	}
	rev := req.Rev
	for _, gap := range gaps {
		if !gap.Since.After(t) {
			rev = max(rev, gap.Oldest)
		}
	}
	return rev, nil
}

// gaps returns the gaps of req, which then has the rev of the list.
func (c *Client) gaps(ctx context.Context, req *doozerpb.ListRequest, cfg ReadConfig) (list []Gap, err error) {
	if err := checkGlob(req.Glob); err != nil {
		return nil, &OpError{Op: "list", Path: req.Glob, Err: err}
	}
	req.Local = cfg.Local
	req.Partial = true
	req.GapsOnly = true
	cfg.Limit = 0
	cfg.Partial = func(gap Gap) { list = append(list, gap) }
	err = c.pages(ctx, req, req.Glob, &cfg, func(*decodedFile, int) bool { return false })
	return list, err
}

func (p *encodedPage) decodeGap(b []byte) error {
	var gap doozerpb.Gap
	err := proto.Unmarshal(b, &gap)
	p.gaps = append(p.gaps, Gap{Path: gap.GetPath(), Dir: gap.GetIsDir(), Oldest: gap.GetOldest(), Since: timeOf(gap.GetOldestTime())})
	return err
}
