package etcd

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/etcdapi/mvccpb"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/format/nodeauthor"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/store"
)

// attempt is one try to execute a request. It collects what was read, which becomes the
// conditions of a transaction, and what is to be written. One goroutine uses it.
type attempt struct {
	*Server
	retryStrategy
	storeSummary
	ctx    context.Context
	permit access.Permit
	held   memoryUse
	room   *quota.Reservation // the memory that is reserved for held; may be nil

	// The outcome depends on these, so they become the conditions of the commit.
	files          map[string]*client.File // must be unchanged; nil if missing
	requiredLeases []string                // paths of the leases that must exist
	requiredFiles  []string                // other files that must exist
	ranges         []keyRange              // must be unchanged

	ops         []client.Op
	changes     []change
	attribution *attribution // nil means that the caller makes the change, with its rights
}

// memoryUse counts the keys that an attempt holds in memory, and the values of its response.
type memoryUse struct{ keys, keyBytes, valueBytes int64 }

// change is a put or a deletion of a key.
type change struct {
	key   []byte
	value []byte
	lease int64
	del   bool
	old   *mvccpb.KeyValue // at the rev of the attempt; nil if missing
}

// attribution is the author and the message of a change.
type attribution struct{ author, message string }

// author returns the name of this node in the history.
func (s *Server) author() string { return nodeauthor.Of(s.cfg.Name) }

// errNeedsRoom is the error of an attempt that must drop what it has read, and wait for memory.
var errNeedsRoom = errors.New("the node has no memory for the response")

// charge counts the memory of a key of the given length.
func (a *attempt) charge(length int) error {
	a.held.keys++
	a.held.keyBytes += int64(length)
	if a.held.keys > max(minKeyLimit, a.fileCount) || a.held.keyBytes > max(minKeyBytesLimit, a.size) {
		return errTooManyKeys
	}
	return a.reserve()
}

// uncharge undoes charge.
func (a *attempt) uncharge(length int) {
	a.held.keys--
	a.held.keyBytes -= int64(length)
}

// chargeValues counts the values of a response. They share the memory of the store, but an
// unread response keeps them after they were deleted.
func (a *attempt) chargeValues(kvs ...*mvccpb.KeyValue) error {
	for _, kv := range kvs {
		a.held.valueBytes += int64(len(kv.GetValue()))
	}
	if a.held.valueBytes > maxValues {
		return errTooManyValues
	}
	return a.reserve()
}

// reserve makes room for a.held, or returns errNeedsRoom. Keys need new memory, so they count in
// full. Values share the memory of the store, so they raise the reservation only up to
// limits.ResponseBytes, and never take the room of other identities.
func (a *attempt) reserve() error {
	keys := a.held.keys*keyOverhead + a.held.keyBytes
	withValues := min(keys+a.held.valueBytes, int64(a.limits.ResponseBytes))
	if !a.room.Try(int(min(max(keys, withValues), math.MaxInt32/retryGrowth))) {
		return errNeedsRoom
	}
	return nil
}

// readFile reads a file on which the outcome depends. It returns nil if the file is missing.
func (a *attempt) readFile(path string) (*client.File, error) {
	f, known := a.files[path]
	if known || len(path) > store.MaxPath {
		return f, nil
	}
	f, err := a.fileAt(a.ctx, path, a.rev)
	if err != nil {
		return nil, err
	}
	a.files[path] = f
	return f, a.charge(len(path))
}

// dependence names the property of a key that decides the outcome of a request. A weaker
// dependence causes fewer conflicts.
type dependence int

const (
	onNothing dependence = iota
	onExistence
	onContents
)

// readKey reads a key on whose contents the outcome depends. It returns nil if the key is missing.
func (a *attempt) readKey(key []byte) (*mvccpb.KeyValue, error) {
	f, err := a.readFile(etcdfile.Path(key))
	return keyValue(key, f), err
}

// lookUp is like readKey for any dependence. What the outcome doesn't depend on may have changed by
// the time of the commit.
func (a *attempt) lookUp(key []byte, d dependence) (*mvccpb.KeyValue, error) {
	if d == onContents {
		return a.readKey(key)
	}
	kv, err := a.keyAt(a.ctx, key, a.rev)
	if err != nil || d == onNothing {
		return kv, err
	}
	if kv == nil {
		return a.readKey(key)
	}
	a.requiredFiles = append(a.requiredFiles, etcdfile.Path(key))
	return kv, nil
}

// readKeys returns the keys of r in order, without the attempt's changes. d applies only to a
// single key: the store can check no less of a range than all its contents.
func (a *attempt) readKeys(r keyRange, d dependence) ([]*mvccpb.KeyValue, error) {
	if r.single() {
		kv, err := a.lookUp(r.key, d)
		if kv == nil {
			return nil, err
		}
		return []*mvccpb.KeyValue{kv}, err
	}
	a.ranges = append(a.ranges, r)
	var kvs []*mvccpb.KeyValue
	err := a.scan(a.ctx, r, a.rev, func(key []byte, e *store.Event) error {
		kvs = append(kvs, keyValue(bytes.Clone(key), fileOf(e)))
		return a.charge(len(key))
	})
	slices.SortFunc(kvs, byKey)
	return kvs, err
}

// planWrite adds c to the transaction, but leaves the lists of leases alone.
func (a *attempt) planWrite(c change) {
	a.changes = append(a.changes, c)
	a.ops = append(a.ops, client.Op{Path: etcdfile.Path(c.key), Value: c.value, Del: c.del})
}

// planChange adds c to the transaction, and moves its key from the old lease's list to the new
// lease's.
func (a *attempt) planChange(c change) error {
	a.planWrite(c)
	old := c.old.GetLease()
	if c.lease != 0 {
		if err := a.addToLeaseList(c.lease, c.key); err != nil {
			return err
		}
	}
	if old == 0 || old == c.lease || a.leaseLists == addToLists {
		return nil
	}
	entry, err := a.fileAt(a.ctx, etcdfile.LeasedKey(old, c.key), a.rev)
	if entry != nil { // someone may have deleted it by hand
		a.ops = append(a.ops, client.DelOp(entry.Path))
	}
	return err
}

// addToLeaseList makes sure that the list of a lease has the key after the commit.
func (a *attempt) addToLeaseList(id int64, key []byte) error {
	path := etcdfile.LeasedKey(id, key)
	entry, err := a.fileAt(a.ctx, path, a.rev)
	if entry == nil || a.leaseLists == addToLists {
		a.ops = append(a.ops, client.SetOp(path, key))
	} else {
		a.requiredFiles = append(a.requiredFiles, path)
	}
	return err
}

// compactedRev returns the revision of the last compaction. As in etcd, it is -1 at first.
func (a *attempt) compactedRev() (int64, error) {
	f, err := a.readFile(etcdfile.Compacted)
	rev := int64(-1)
	if f != nil {
		rev, _ = strconv.ParseInt(string(f.Value), 10, 64)
		rev = min(rev, f.Rev) // the file may be a copy from another cluster
	}
	return rev, err
}

// firstRev returns the oldest revision from which clients may read and watch the keys. The history
// of other keys may be longer or shorter.
func (a *attempt) firstRev(keys keyRange) (int64, error) {
	rev, err := a.compactedRev()
	if err != nil {
		return 0, err
	}
	oldest, err := a.oldestOf(keys)
	if oldest > 0 {
		rev = max(rev, oldest+1) // an event needs the rev before it
	}
	return rev, err
}
