package fakestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/store"
)

// write is the operation that Fault receives for all writes.
const write = "txn"

// listPage is the number of entries in a page of List and Walk.
const listPage = 1000

// Get reads a file.
func (c *Client) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	var f client.File
	err := c.read(ctx, readCall("get", path), client.ReadConfigOf(opts...), func(rev int64) error {
		c.s.counts.Gets++
		e, err := c.s.tree.Get(path, rev)
		if err == nil {
			f = fileOf(e)
		}
		return asError(err)
	})
	return f, err
}

// Stat describes a file or directory.
func (c *Client) Stat(ctx context.Context, path string, opts ...client.ReadOption) (client.Info, error) {
	var info client.Info
	err := c.read(ctx, readCall("stat", path), client.ReadConfigOf(opts...), func(rev int64) error {
		i, err := c.s.tree.Stat(path, rev)
		if err == nil {
			info = infoOf(i)
		}
		return asError(err)
	})
	return info, err
}

// List returns the files and directories directly in dir.
func (c *Client) List(ctx context.Context, dir string, opts ...client.ReadOption) ([]client.Info, error) {
	var list []client.Info
	cfg := client.ReadConfigOf(opts...)
	if dir == "" {
		return nil, errorOf("list", dir, fmt.Errorf("%w: it is empty", client.ErrBadPath))
	}
	err := c.read(ctx, readCall("list", dir), cfg, func(rev int64) error {
		if err := store.CheckPath(dir); err != nil {
			return err
		}
		_, err := c.s.tree.List(dir, &store.Scan{Rev: rev}, func(i store.Info, _ *store.Event) bool {
			list = append(list, infoOf(i))
			return true
		})
		return asError(err)
	})
	list = list[:limited(cfg, len(list))]
	c.servePages(cfg, len(list))
	return list, err
}

// limited returns n or, if that is lower, the limit of cfg.
func limited(cfg client.ReadConfig, n int) int {
	if cfg.Limit > 0 {
		return min(n, cfg.Limit)
	}
	return n
}

func walkCall(glob string) call { return call{verb: "list", path: glob, op: "walk", on: glob} }

// Walk yields the files that match glob.
func (c *Client) Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error] {
	cfg := client.ReadConfigOf(opts...)
	return func(yield func(client.File, error) bool) {
		var list []client.File
		var gaps []client.Gap
		k := walkCall(glob)
		err := c.read(ctx, k, cfg, func(rev int64) error {
			c.s.counts.Walks++
			g, err := store.CompileGlob(glob)
			switch {
			case err != nil:
			case cfg.Partial != nil:
				list, gaps, err = c.s.findPartial(g, rev)
			default:
				list, err = c.s.find(g, rev)
			}
			return err
		})
		if err != nil {
			yield(client.File{}, err)
			return
		}
		for _, gap := range gaps {
			cfg.Partial(gap)
		}
		for i, f := range list[:limited(cfg, len(list))] {
			if i > 0 && i%listPage == 0 {
				c.serve(cfg)
			}
			if cfg.NoValues {
				f.Value = nil
			}
			if !yield(f, nil) {
				return
			}
		}
	}
}

// Rev returns the current rev.
func (c *Client) Rev(ctx context.Context, opts ...client.ReadOption) (int64, error) {
	_, rev, err := c.Window(ctx, opts...)
	return rev, err
}

// Window returns the oldest rev that can be read and the current rev.
func (c *Client) Window(ctx context.Context, opts ...client.ReadOption) (oldest, rev int64, err error) {
	cfg := client.ReadConfigOf(opts...)
	cfg.Rev = 0
	err = c.read(ctx, readCall("rev", ""), cfg, func(int64) error {
		oldest = max(c.s.tree.Oldest(), c.s.oldest)
		rev = c.s.tree.Rev()
		return nil
	})
	return oldest, rev, err
}

// read waits for the requested rev and then calls fn with s.mu held.
func (c *Client) read(ctx context.Context, k call, cfg client.ReadConfig, fn func(rev int64) error) error {
	if err := k.checkUTF8(); err != nil && k.op != "walk" {
		return err
	}
	err := c.call(ctx, k, func(ctx context.Context) error {
		if cfg.Rev < 0 {
			return fmt.Errorf("%w: rev must not be negative", client.ErrBadRequest)
		}
		if err := c.s.waitRev(ctx, cfg.Rev); err != nil {
			return err
		}
		defer c.s.mu.Unlock()
		if err := c.s.readable(cfg.Rev); err != nil {
			return err
		}
		return fn(cfg.Rev)
	})
	if err == nil {
		c.serve(cfg)
	}
	return err
}

// serve calls the function of the option Served, if it is set.
func (c *Client) serve(cfg client.ReadConfig) {
	if cfg.Served != nil {
		cfg.Served(c.header())
	}
}

// servePages calls serve for each page after the first.
func (c *Client) servePages(cfg client.ReadConfig, entries int) {
	for ; entries > listPage; entries -= listPage {
		c.serve(cfg)
	}
}

// header returns the header of the only node, which is also the leader.
func (c *Client) header() client.Header {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return client.Header{Node: 1, Leader: 1, Epoch: c.s.tree.Config().Epoch, Rev: c.s.tree.Rev()}
}

// Set writes a file.
func (c *Client) Set(ctx context.Context, path string, value []byte, opts ...client.WriteOption) (int64, error) {
	return c.write(ctx, "set", client.SetOp(path, value), opts)
}

// Del deletes a file.
func (c *Client) Del(ctx context.Context, path string, opts ...client.WriteOption) (int64, error) {
	return c.write(ctx, "del", client.DelOp(path), opts)
}

func (c *Client) write(ctx context.Context, verb string, op client.Op, opts []client.WriteOption) (int64, error) {
	cfg, err := client.WriteConfigOf(opts...)
	if err != nil {
		return 0, errorOf(verb, op.Path, err)
	}
	t := client.Txn{Do: []client.Op{op}, Message: cfg.Message}
	if cfg.If.Kind != client.CondAny {
		cfg.If.Path = op.Path
		t.If = []client.Cond{cfg.If}
	}
	return c.txn(ctx, call{verb: verb, path: op.Path, op: write, on: op.Path}, t)
}

// Txn applies a transaction.
func (c *Client) Txn(ctx context.Context, t client.Txn) (int64, error) {
	k := call{verb: "txn", op: write}
	if len(t.Do) > 0 {
		k.on = t.Do[0].Path
	}
	return c.txn(ctx, k, t)
}

func (c *Client) txn(ctx context.Context, k call, t client.Txn) (int64, error) {
	texts := []string{t.Message}
	for _, op := range t.Do {
		texts = append(texts, op.Path)
	}
	for _, cond := range t.If {
		texts = append(texts, cond.Path)
	}
	if err := k.checkUTF8(texts...); err != nil {
		return 0, err
	}
	var rev int64
	err := c.call(ctx, k, func(context.Context) (err error) {
		c.s.count(func(n *Counts) { n.Txns++ })
		rev, err = c.s.apply(c.author, t)
		return err
	})
	if err != nil {
		return 0, err
	}
	return rev, nil
}

// Nop changes nothing and uses no rev.
func (c *Client) Nop(ctx context.Context) error {
	return c.call(ctx, call{verb: "nop", op: write}, func(context.Context) error { return nil })
}

// Log yields the changes in the history of files that match glob.
func (c *Client) Log(ctx context.Context, glob string, opts ...client.LogOption) iter.Seq2[client.Event, error] {
	cfg := client.LogConfigOf(opts...)
	return func(yield func(client.Event, error) bool) {
		var list []client.Event
		var oldest int64
		err := c.call(ctx, readCall("log", glob), func(context.Context) error {
			g, err := store.CompileGlob(glob)
			if err != nil {
				return err
			}
			if cfg.From < 0 || cfg.To < 0 || cfg.To != 0 && cfg.To < cfg.From {
				return fmt.Errorf("%w: from and to must not be negative, nor to less than from", client.ErrBadRequest)
			}
			c.s.mu.Lock()
			defer c.s.mu.Unlock()
			oldest = c.s.oldestOf(g)
			list, err = c.s.changes(g, cfg.From, cfg.To)
			return err
		})
		if err != nil {
			yield(client.Event{}, err)
			return
		}
		if cfg.Last > 0 {
			list = list[max(0, len(list)-cfg.Last):]
		}
		if cfg.Served != nil {
			cfg.Served(c.header())
		}
		if cfg.Thinned != nil {
			cfg.Thinned(oldest)
		}
		for _, ev := range list {
			ev.More = false
			if cfg.NoValues {
				ev.Value = nil
			}
			if !yield(ev, nil) {
				return
			}
		}
	}
}

// Update changes a file with fn, as client.Client.Update does. It repeats the change
// at once if another client was faster.
func (c *Client) Update(ctx context.Context, path string, fn func(client.File) ([]byte, error), opts ...client.WriteOption) (int64, error) {
	cfg, err := client.WriteConfigOf(opts...)
	if err == nil && cfg.If.Kind != client.CondAny {
		err = fmt.Errorf("%w: Update sets its own condition", client.ErrBadRequest)
	}
	for err == nil {
		cond := client.IfMissing()
		f, getErr := c.Get(ctx, path)
		switch {
		case getErr == nil:
			cond = client.IfRev(f.Rev)
		case errors.Is(getErr, client.ErrNotExist):
			f = client.File{Path: path}
		default:
			return 0, updateError(path, getErr)
		}
		before := bytes.Clone(f.Value) // fn may modify the value in place
		var value []byte
		if value, err = fn(f); err != nil {
			return 0, &client.OpError{Op: "update", Path: path, Err: err}
		}
		if f.Rev != 0 && bytes.Equal(value, before) {
			return f.Rev, nil
		}
		rev, setErr := c.Set(ctx, path, value, cond, client.Message(cfg.Message))
		switch {
		case setErr == nil:
			return rev, nil
		case !errors.Is(setErr, client.ErrRevMismatch):
			return 0, updateError(path, setErr)
		}
		err = ctx.Err()
	}
	return 0, updateError(path, err)
}

// updateError replaces the operation in the error of a call.
func updateError(path string, err error) error {
	if op, ok := errors.AsType[*client.OpError](err); ok {
		err = op.Err
	}
	return &client.OpError{Op: "update", Path: path, Err: err}
}
