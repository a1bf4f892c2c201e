package client

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/client/internal/route"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// List returns the files and directories directly in dir, in byte order, all at one
// rev. It returns ErrNotExist if the directory does not exist. A very long list
// fails with ErrTooLate if its rev leaves the history before the last page is read.
func (c *Client) List(ctx context.Context, dir string, opts ...ReadOption) ([]Info, error) {
	if dir == "" {
		return nil, &OpError{Op: "list", Path: dir, Err: fmt.Errorf("%w: it is empty", ErrBadPath)}
	}
	cfg := ReadConfigOf(opts...)
	var list []Info
	req := &doozerpb.ListRequest{Dir: dir, Rev: cfg.Rev, Local: cfg.Local}
	err := c.pages(ctx, req, dir, &cfg, func(f *doozerpb.File) bool {
		list = append(list, infoOf(f))
		return true
	})
	return list, err
}

// Walk yields the files that match glob, all at one rev, in byte order of their
// paths. If it fails, the error is the last element, possibly after some files. For
// example, the error is ErrTooLate if the rev leaves the history during the walk.
func (c *Client) Walk(ctx context.Context, glob string, opts ...ReadOption) iter.Seq2[File, error] {
	cfg := ReadConfigOf(opts...)
	return func(yield func(File, error) bool) {
		if err := checkGlob(glob); err != nil {
			yield(File{}, &OpError{Op: "list", Path: glob, Err: err})
			return
		}
		req := &doozerpb.ListRequest{
			Glob: glob, Rev: cfg.Rev, Local: cfg.Local, Values: !cfg.NoValues,
		}
		err := c.pages(ctx, req, glob, &cfg, func(f *doozerpb.File) bool { return yield(fileOf(f), nil) })
		if err != nil {
			yield(File{}, err)
		}
	}
}

// checkGlob rejects globs that can't be encoded, and the empty glob, which a
// ListRequest treats as unset. Nodes check all other rules for globs.
func checkGlob(glob string) error {
	switch {
	case glob == "":
		return fmt.Errorf("%w: it is empty", ErrBadGlob)
	case !utf8.ValidString(glob):
		return fmt.Errorf("%w: it is not UTF-8", ErrBadGlob)
	}
	return nil
}

// pages requests one page after another, all at the rev of the first page. It stops
// after the last page, at the limit of cfg, or when fn returns false. Each page is
// a separate call, so if a node fails, at most one page is requested again.
func (c *Client) pages(ctx context.Context, req *doozerpb.ListRequest, name string, cfg *ReadConfig, fn func(*doozerpb.File) bool) error {
	left := cmp.Or(cfg.Limit, math.MaxInt)
	for {
		req.Limit = uint32(min(left, listPage))
		k := c.calls.get(pipe.VerbList, name)
		k.Local, k.served = req.GetLocal(), cfg.Served
		var page doozerpb.ListResponse
		err := c.run(ctx, k, req, &page)
		c.calls.put(k)
		if err != nil {
			return err
		}
		for _, f := range page.GetFiles() {
			if !fn(f) {
				return nil
			}
		}
		n := len(page.GetFiles())
		if left -= n; !page.GetMore() || n == 0 || left == 0 {
			return nil
		}
		req.Rev, req.After = page.GetRev(), page.GetFiles()[n-1].GetPath()
	}
}

// readMembers reads the addresses of the members from any node.
func (c *Client) readMembers(ctx context.Context) (map[uint64]string, error) {
	addrs := make(map[uint64]string)
	for f, err := range c.Walk(ctx, "/ctl/node/*/addr", Local()) {
		if err != nil {
			return nil, err
		}
		name := strings.TrimSuffix(strings.TrimPrefix(f.Path, "/ctl/node/"), "/addr")
		id, err := strconv.ParseUint(name, 10, 64)
		if err == nil && route.CheckAddr(string(f.Value)) == nil {
			addrs[id] = string(f.Value)
		}
	}
	return addrs, nil
}
