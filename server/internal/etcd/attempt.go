package etcd

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdfile"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// isolation says how an attempt reads.
type isolation int

const (
	// unpinned reads whatever the node has. Only the conditions of a commit make that
	// valid, but it saves a request to the majority.
	unpinned isolation = iota
	local              // at the node's rev, which may be old
	latest             // at a rev that includes all acknowledged writes
	locked             // with the range lock
)

// Errors that start another attempt.
var (
	errUnpinned = errors.New("a range can be read only at a rev")
	errConflict = errors.New("a file has changed")
)

// attempt is one try to execute a request. It collects what was read, which becomes the
// conditions of a transaction, and what is to be written.
type attempt struct {
	*Server
	ctx    context.Context
	permit access.Permit
	// The history has the revs from oldest to rev. Both are 0 if the attempt is unpinned.
	oldest, rev int64
	read        atomic.Int64 // bytes that count against maxRead

	files   map[string]*client.File // that the outcome depends on; nil if missing
	exist   []string                // further files that must exist
	ranged  bool                    // the outcome depends on a range
	ops     []client.Op
	changes []*mvccpb.KeyValue // of keys; version 0 is a deletion
	message string             // replaces the message that names the caller
}

// transact calls plan until its reads and writes take effect at one rev, and returns that
// rev. plan must have no other effects.
func (s *Server) transact(ctx context.Context, iso isolation, plan func(*attempt) error) (int64, error) {
	for {
		a, err := s.begin(ctx, iso)
		if err != nil {
			return 0, err
		}
		if iso == unpinned && a.permit.Identity() != "" {
			iso = latest // the node may lack a change of the caller's rule
			continue
		}
		err = plan(a)
		rev, writes := a.rev, err == nil && len(a.ops) > 0
		switch {
		case iso == unpinned && !writes:
			err = errUnpinned
		case iso == local && err == rpctypes.ErrGRPCFutureRev:
			err = errConflict // the caller may have the revision from a node that is ahead
		case iso != locked && writes && (a.ranged || len(a.files)+len(a.exist) >= store.MaxConds):
			iso, err = locked, errConflict
		case writes:
			rev, err = a.commit(iso)
		case iso == locked:
			s.unlockRanges(ctx, a.rev)
		}
		if id, ok := errors.AsType[halfRevoked](err); ok {
			if _, err := s.finishRevocation(ctx, int64(id), ""); err != nil {
				return 0, err
			}
		} else if err != errConflict && err != errUnpinned {
			return rev, err
		}
		iso = max(iso, latest)
	}
}

func (s *Server) begin(ctx context.Context, iso isolation) (a *attempt, err error) {
	a = &attempt{Server: s, ctx: ctx, files: map[string]*client.File{}}
	switch iso {
	case local:
		a.oldest, a.rev, err = s.window(ctx, client.Local())
	case latest:
		a.oldest, a.rev, err = s.window(ctx)
	case locked:
		if a.oldest, _, err = s.window(ctx, client.Local()); err == nil {
			a.rev, err = s.lockRanges(ctx)
		}
	}
	a.permit = s.gate.Permit(ctx) // the node has applied the rules up to a.rev
	return a, err
}

// window returns the oldest rev at which the keys can be read, and the current rev.
func (s *Server) window(ctx context.Context, opts ...client.ReadOption) (oldest, rev int64, err error) {
	r, err := s.db.Reach(ctx, etcdfile.KeyDir+"**", opts...)
	return r.Oldest, r.Rev, err
}

// commit writes the changes on condition that all that was read is unchanged. It releases
// the range lock.
func (a *attempt) commit(iso isolation) (rev int64, err error) {
	t, err := a.transaction(iso)
	unlocks := iso == locked && len(t.Do) < store.MaxOps
	if unlocks {
		t.Do = append(t.Do, client.DelOp(etcdfile.Lock))
	}
	if err == nil {
		rev, err = a.db.Txn(a.ctx, t)
	}
	if iso == locked && (err != nil || !unlocks) {
		a.unlockRanges(a.ctx, a.rev)
	}
	failed, mismatch := errors.AsType[*client.RevMismatchError](err)
	if mismatch && failed.Path == etcdfile.Lock && iso != locked {
		a.awaitUnlock(a.ctx, failed.Rev)
	}
	if mismatch || errors.Is(err, client.ErrNotExist) {
		return 0, errConflict
	}
	for _, kv := range a.changes {
		if kv.ModRevision = rev; kv.Version == 1 {
			kv.CreateRevision = rev
		}
	}
	return rev, err
}

// transaction returns the conditions and writes of a, or an error if doozer would reject
// them as too large.
func (a *attempt) transaction(iso isolation) (t client.Txn, err error) {
	if iso == locked {
		t.If = append(t.If, client.Unchanged(etcdfile.Lock, a.rev))
	} else if len(a.changes) > 0 {
		t.If = append(t.If, client.Missing(etcdfile.Lock))
	}
	for _, path := range a.exist {
		t.If = append(t.If, client.Exists(path))
	}
	// The lock protects the keys from other ports, so their conditions need not all fit.
	optional := iso == locked && len(t.If)+len(a.files) > store.MaxConds
	for path, f := range a.files {
		switch {
		case optional && etcdfile.Key(path) != nil:
		case f == nil:
			t.If = append(t.If, client.Missing(path))
		default:
			t.If = append(t.If, client.Unchanged(path, f.Rev))
		}
	}
	var puts []etcdfile.Meta
	size := 0
	for _, kv := range a.changes {
		if size += len(kv.Value); kv.Version > 0 {
			puts = append(puts, etcdfile.Meta{Key: kv.Key, Version: kv.Version, Created: kv.CreateRevision, Lease: kv.Lease})
		} else if iso == locked && len(t.If) < store.MaxConds { // a client of doozer may have changed it
			t.If = append(t.If, client.Unchanged(etcdfile.Path(kv.Key), a.rev))
		}
	}
	if t.Do, t.Message = a.ops, a.message; t.Message == "" {
		t.Message = etcdfile.Message(a.permit.Who(), puts...)
	}
	switch {
	case len(t.Do) > store.MaxOps || len(t.If) > store.MaxConds || len(t.Message) > store.MaxMessage:
		err = errTooManyChanges
	case size > a.limits.MaxCommand/2: // the rest is for paths
		err = rpctypes.ErrGRPCRequestTooLarge
	}
	return t, err
}

// lockRanges stops all other changes of keys, and returns the rev from which it does.
func (s *Server) lockRanges(ctx context.Context) (int64, error) {
	for {
		rev, err := s.db.Set(ctx, etcdfile.Lock, nil, client.IfMissing())
		held, ok := errors.AsType[*client.RevMismatchError](err)
		if errors.Is(err, client.ErrTooLarge) {
			return 0, errNoRoomForLock
		} else if !ok {
			return rev, err
		}
		s.awaitUnlock(ctx, held.Rev)
	}
}

// unlockRanges releases the lock that was taken at rev. If that fails, the next writer
// does it after lockTimeout.
func (s *Server) unlockRanges(ctx context.Context, rev int64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockTimeout)
	defer cancel()
	_, _ = s.db.Del(ctx, etcdfile.Lock, client.IfRev(rev))
}

// awaitUnlock waits until the lock that was taken at rev is released, or breaks it.
func (s *Server) awaitUnlock(ctx context.Context, rev int64) {
	wait, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	if _, err := s.db.Wait(wait, etcdfile.Lock, rev+1); err != nil && ctx.Err() == nil {
		s.unlockRanges(ctx, rev)
	}
}

// fileAt returns a file at rev, or nil if it is missing. Rev 0 means the node's rev.
func (s *Server) fileAt(ctx context.Context, path string, rev int64) (*client.File, error) {
	if len(path) > store.MaxPath {
		return nil, nil
	}
	f, err := s.db.Get(ctx, path, client.AtRev(rev), client.Local())
	if errors.Is(err, client.ErrNotExist) || errors.Is(err, client.ErrNotDir) || errors.Is(err, client.ErrIsDir) {
		return nil, nil
	}
	return &f, err
}

// count counts the bytes of a file against maxRead.
func (a *attempt) count(f *client.File) error {
	if a.read.Add(int64(len(f.Path)+len(f.Value)+keyOverhead)) > maxRead {
		return errTooMuchToRead
	}
	return nil
}

// file reads a file on which the outcome depends.
func (a *attempt) file(path string) (*client.File, error) {
	f, known := a.files[path]
	if known || len(path) > store.MaxPath {
		return f, nil
	}
	f, err := a.fileAt(a.ctx, path, a.rev)
	if err == nil && f != nil {
		err = a.count(f)
	}
	if err == nil {
		a.files[path] = f
	}
	return f, err
}

// key reads a key on which the outcome depends. It returns nil if the key is missing.
func (a *attempt) key(key []byte) (*mvccpb.KeyValue, error) {
	f, err := a.file(etcdfile.Path(key))
	if f == nil || err != nil {
		return nil, err
	}
	return keyValue(key, f), nil
}

// keys reads the keys of r, on which the outcome depends. It ignores the attempt's changes.
func (a *attempt) keys(r keyRange, values bool) ([]*mvccpb.KeyValue, error) {
	if r.single() {
		kv, err := a.key(r.key)
		if kv == nil {
			return nil, err
		}
		return []*mvccpb.KeyValue{kv}, nil
	}
	if a.ranged = true; a.rev == 0 {
		return nil, errUnpinned
	}
	return a.scan(r, a.rev, values)
}

// scan returns the keys of r at rev, in order.
func (a *attempt) scan(r keyRange, rev int64, values bool) (kvs []*mvccpb.KeyValue, err error) {
	if r.single() {
		f, err := a.fileAt(a.ctx, etcdfile.Path(r.key), rev)
		if f == nil || err != nil {
			return nil, err
		}
		return append(kvs, keyValue(r.key, f)), a.count(f)
	}
	if err := a.scans.Acquire(a.ctx, 1); err != nil {
		return nil, err
	}
	defer a.scans.Release(1)
	opts := []client.ReadOption{client.AtRev(rev), client.Local()}
	if !values {
		opts = append(opts, client.NoValues())
	}
	for f, err := range a.db.Walk(a.ctx, r.glob(), opts...) {
		if key := etcdfile.Key(f.Path); err == nil && key != nil && r.has(key) {
			kvs, err = append(kvs, keyValue(key, &f)), a.count(&f)
		}
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(kvs, byKey)
	return kvs, nil
}

// change replaces old, which may be nil, with kv, and updates the lists of their leases.
func (a *attempt) change(old, kv *mvccpb.KeyValue) error {
	a.changes = append(a.changes, kv)
	a.ops = append(a.ops, client.Op{Path: etcdfile.Path(kv.Key), Value: kv.Value, Del: kv.Version == 0})
	if old.GetLease() == kv.Lease {
		return nil
	}
	if kv.Lease != 0 {
		a.ops = append(a.ops, client.SetOp(etcdfile.LeasedKey(kv.Lease, kv.Key), kv.Key))
	}
	if old.GetLease() == 0 {
		return nil
	}
	path := etcdfile.LeasedKey(old.Lease, kv.Key)
	listed, err := a.fileAt(a.ctx, path, a.rev) // someone may have deleted it by hand
	if listed != nil {
		a.ops = append(a.ops, client.DelOp(path))
	}
	return err
}

// compacted returns the oldest revision that clients may ask for. Before the first
// compaction that is -1, as in etcd.
func (a *attempt) compacted() (rev int64, err error) {
	f, err := a.file(etcdfile.Compacted)
	if rev = -1; f != nil && err == nil {
		rev, _ = strconv.ParseInt(string(f.Value), 10, 64)
		rev = min(rev, f.Rev) // the file may be a copy from another cluster
	}
	if a.oldest > 0 {
		rev = max(rev, a.oldest+1) // an event needs the rev before it
	}
	return rev, err
}

// keyValue converts the file of a key.
func keyValue(key []byte, f *client.File) *mvccpb.KeyValue {
	m := etcdfile.MetaOf(key, f.Message, f.Rev)
	if f.Version > 0 { // level 3
		m.Created, m.Version = f.Created, f.Version
	}
	return &mvccpb.KeyValue{Key: key, Value: f.Value, ModRevision: f.Rev, CreateRevision: m.Created, Version: m.Version, Lease: m.Lease}
}

func byKey(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) }
