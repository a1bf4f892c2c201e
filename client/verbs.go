package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client/internal/pipe"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Get reads a file. By default the read is linearizable: it sees every write that
// was acknowledged before the read began. It returns ErrNotExist if there is no
// file at path, and ErrIsDir if path is a directory.
func (c *Client) Get(ctx context.Context, path string, opts ...ReadOption) (File, error) {
	cfg := ReadConfigOf(opts...)
	k := c.calls.get(pipe.VerbGet, path)
	defer c.calls.put(k)
	if !utf8.ValidString(path) {
		return File{}, k.utf8Error()
	}
	k.EncodeGet(cfg.Rev, cfg.Local)
	k.Local, k.served = cfg.Local, cfg.Served
	var res doozerpb.GetResponse
	if err := c.do(ctx, k, &res); err != nil {
		return File{}, err
	}
	return fileOf(res.GetFile()), nil
}

// Stat describes a file or directory. It returns ErrNotExist if path does not
// exist.
func (c *Client) Stat(ctx context.Context, path string, opts ...ReadOption) (Info, error) {
	cfg := ReadConfigOf(opts...)
	k := c.calls.get(pipe.VerbStat, path)
	defer c.calls.put(k)
	k.Local, k.served = cfg.Local, cfg.Served
	var res doozerpb.StatResponse
	if err := c.run(ctx, k, &doozerpb.StatRequest{Path: path, Rev: cfg.Rev, Local: cfg.Local}, &res); err != nil {
		return Info{}, err
	}
	return infoOf(res.GetFile()), nil
}

// Set writes a file and returns the rev of the change. The write is applied at most
// once, even if the client has to send it several times.
//
// Set returns ErrRevMismatch if a condition fails, ErrIsDir if path is a directory,
// and ErrNotDir if a parent of path is a file. After a timeout, the error may be
// ErrUnknownOutcome.
func (c *Client) Set(ctx context.Context, path string, value []byte, opts ...WriteOption) (int64, error) {
	k := c.calls.get(pipe.VerbSet, path)
	defer c.calls.put(k)
	cond, message, err := condition(opts)
	switch {
	case err != nil:
		return 0, &OpError{Op: "set", Path: path, Err: err}
	case !utf8.ValidString(path) || !utf8.ValidString(message):
		return 0, k.utf8Error()
	}
	k.EncodeSet(value, cond, message)
	var res doozerpb.SetResponse
	if err := c.do(ctx, k, &res); err != nil {
		return 0, err
	}
	return res.GetRev(), nil
}

// Del deletes a file and returns the rev of the change. It returns ErrNotExist if
// there is no file at path; otherwise its errors are those of Set.
func (c *Client) Del(ctx context.Context, path string, opts ...WriteOption) (int64, error) {
	k := c.calls.get(pipe.VerbDel, path)
	defer c.calls.put(k)
	cond, message, err := condition(opts)
	if err != nil {
		return 0, &OpError{Op: "del", Path: path, Err: err}
	}
	req := &doozerpb.DelRequest{Path: path, If: cond, Message: message}
	var res doozerpb.DelResponse
	if err := c.run(ctx, k, req, &res); err != nil {
		return 0, err
	}
	return res.GetRev(), nil
}

// Txn applies a transaction and returns its rev, which all of its changes share. If
// a condition fails, the error is a *RevMismatchError for the first such condition.
func (c *Client) Txn(ctx context.Context, t Txn) (int64, error) {
	k := c.calls.get(pipe.VerbTxn, "")
	defer c.calls.put(k)
	conds, err := conditionsOf(t.If)
	if err != nil {
		return 0, &OpError{Op: "txn", Err: err}
	}
	k.Delay = t.MaxDelay
	req := &doozerpb.TxnRequest{
		Message: t.Message, Conditions: conds,
		MaxDelayMs: uint32(min(max(t.MaxDelay, 0), time.Minute) / time.Millisecond),
	}
	for _, op := range t.Do {
		req.Ops = append(req.Ops, &doozerpb.Op{Path: op.Path, Value: op.Value, Del: op.Del})
	}
	var res doozerpb.TxnResponse
	if err := c.run(ctx, k, req, &res); err != nil {
		return 0, err
	}
	return res.GetRev(), nil
}

// Rev returns the store's current rev.
func (c *Client) Rev(ctx context.Context, opts ...ReadOption) (int64, error) {
	_, rev, err := c.Window(ctx, opts...)
	return rev, err
}

// Window returns the oldest rev that can be read and the current rev.
func (c *Client) Window(ctx context.Context, opts ...ReadOption) (oldest, rev int64, err error) {
	cfg := ReadConfigOf(opts...)
	k := c.calls.get(pipe.VerbRev, "")
	defer c.calls.put(k)
	k.Local, k.served = cfg.Local, cfg.Served
	var res doozerpb.RevResponse
	err = c.run(ctx, k, &doozerpb.RevRequest{Local: cfg.Local}, &res)
	return res.GetOldest(), res.GetRev(), err
}

// DirLimit is the size of a directory and its limit, in bytes.
type DirLimit struct {
	Dir         string // "/" is the whole store
	Used, Limit int64
}

// DirLimits returns the directories with a size limit in which the caller may write,
// ordered by path. Older nodes report none.
func (c *Client) DirLimits(ctx context.Context) (limits []DirLimit, err error) {
	k := c.calls.get(pipe.VerbRev, "")
	defer c.calls.put(k)
	var res doozerpb.RevResponse
	err = c.run(ctx, k, &doozerpb.RevRequest{Limits: true}, &res)
	for _, l := range res.GetLimits() {
		limits = append(limits, DirLimit{l.GetDir(), l.GetUsed(), l.GetLimit()})
	}
	return limits, err
}

// Nop commits an entry to the log, like a write. It changes nothing and uses no
// rev.
func (c *Client) Nop(ctx context.Context) error {
	k := c.calls.get(pipe.VerbNop, "")
	defer c.calls.put(k)
	return c.run(ctx, k, &doozerpb.NopRequest{}, &doozerpb.NopResponse{})
}

// Self returns information about the node that writes go to or, with Local, the
// node that Local reads go to. It works without a majority.
func (c *Client) Self(ctx context.Context, opts ...ReadOption) (Self, error) {
	cfg := ReadConfigOf(opts...)
	k := c.calls.get(pipe.VerbSelf, "")
	defer c.calls.put(k)
	k.Local, k.served = cfg.Local, cfg.Served
	var res doozerpb.SelfResponse
	if err := c.run(ctx, k, &doozerpb.SelfRequest{}, &res); err != nil {
		return Self{}, err
	}
	h := k.Header()
	return Self{
		Node: h.GetNode(), Name: res.GetName(), Version: res.GetVersion(), Identity: res.GetIdentity(),
		ClusterID: h.GetClusterId(), Epoch: h.GetEpoch(), Rev: h.GetRev(), Leader: h.GetLeader(),
		Age: time.Duration(h.GetAgeMs()) * time.Millisecond,
	}, nil
}

// Members returns the members of the cluster as one node knows them. It works
// without a majority.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	k := c.calls.get(pipe.VerbStatus, "")
	defer c.calls.put(k)
	k.Local = true
	var res doozerpb.StatusResponse
	if err := c.run(ctx, k, &doozerpb.StatusRequest{}, &res); err != nil {
		return nil, err
	}
	return membersOf(res.GetMembers()), nil
}

// run encodes the request, makes the call and decodes the response.
func (c *Client) run(ctx context.Context, k *call, req, res proto.Message) error {
	if err := k.Encode(req); err != nil {
		return k.utf8Error() // the only possible error
	}
	return c.do(ctx, k, res)
}

// utf8Error returns the error of a request with invalid UTF-8.
func (k *call) utf8Error() error {
	kind := ErrBadRequest
	if !utf8.ValidString(k.Path) {
		kind = ErrBadPath
	}
	return &OpError{Op: k.Verb.String(), Path: strconv.Quote(k.Path), Err: fmt.Errorf("%w: %w", kind, errUTF8)}
}

// condition returns the condition and the message that opts specify.
func condition(opts []WriteOption) (*doozerpb.If, string, error) {
	cfg, err := WriteConfigOf(opts...)
	if err != nil {
		return nil, "", err
	}
	cond, err := ifOf(cfg.If)
	return cond, cfg.Message, err
}

// conditionsOf converts conditions to the protocol.
func conditionsOf(list []Cond) (out []*doozerpb.Condition, err error) {
	for i, c := range list {
		cond, err := ifOf(c)
		if err != nil {
			return nil, fmt.Errorf("condition %d on %s: %w", i, c.Path, err)
		}
		out = append(out, &doozerpb.Condition{Path: c.Path, If: cond})
	}
	return out, nil
}

// ifOf converts one condition to the protocol. The result is nil if there is no
// condition. ifOf rejects malformed conditions, which a node could mistake for an
// unconditional write.
func ifOf(c Cond) (*doozerpb.If, error) {
	switch {
	case c.Kind == CondMissing:
		return &doozerpb.If{Kind: doozerpb.If_MISSING}, nil
	case c.Kind == CondUnchanged:
		return &doozerpb.If{Kind: doozerpb.If_UNCHANGED, Rev: c.Rev}, nil
	case c.Kind != CondAny:
		return nil, fmt.Errorf("%w: unknown kind of condition: %d", ErrBadRequest, c.Kind)
	case c.Rev != 0:
		return nil, fmt.Errorf("%w: the condition has rev %d but no kind; create it with Unchanged", ErrBadRequest, c.Rev)
	}
	return nil, nil
}

var errUTF8 = errors.New("text that is not UTF-8")
