package restore

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	mathrand "math/rand/v2"
	"path/filepath"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/internal/sys/random"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/timeline"
	"github.com/doozer-store/doozer/store"
)

// newTimeline returns the settings for a new timeline that begins now.
func newTimeline() store.Restore {
	var salt [8]byte
	_, _ = rand.Read(salt[:]) // never fails
	return store.Restore{Now: time.Now().UnixNano(), Salt: binary.LittleEndian.Uint64(salt[:])}
}

// writeNode writes the data directory of a node with the identity id, which is the
// only voter and has the state st. The log starts after st, so a joining node
// receives a snapshot. The identity is written last, because no node starts without
// it. st can't be used afterwards. onLoaded is as in Options.
func writeNode(ctx context.Context, dir string, id *datadir.Identity, st *store.Store, onLoaded func()) (*Result, error) {
	out := &Result{
		Name: id.Name, Rev: st.Rev(), Files: st.Files(), Epoch: st.Config().Epoch,
		Risen: st.Raised(), History: st.Config().History,
	}
	out.Leases = fixEtcdKeys(st, id.Name)
	meta, err := timeline.Begin(st, id.Name, id.Origin, time.Now().UnixNano())
	if err != nil {
		return nil, err
	}
	id.Bootstrap = timelineID(st)
	records := st.Drain() // writing reuses the memory of the tree
	if onLoaded != nil {
		onLoaded()
	}
	if err := writeState(ctx, filepath.Join(dir, datadir.StateFile), meta, records); err != nil {
		return nil, err
	}
	id.Format = datadir.IdentityFormat
	id.ID = 1
	id.Members = []string{id.Name}
	id.Ready = true
	id.Addresses = map[string]string{id.Name: address.DefaultPeers}
	id.Incarnation = random.Hex(16)
	log, err := wal.Open(wal.Options{Dir: filepath.Join(dir, datadir.LogDir), BootstrapID: id.BootstrapID(), Node: id.ID})
	if err != nil {
		return nil, err
	}
	err = log.Reset(meta.Index, meta.Term, &raftpb.HardState{Term: new(meta.Term), Vote: new(uint64(0)), Commit: new(meta.Index)})
	if err := errors.Join(err, log.Close()); err != nil {
		return nil, err
	}
	return out, id.Save(dir)
}

// timelineID returns the id of the timeline that begins with st. It is random, but its first
// four bytes rise with the time. So of two restores with the same epoch, nodes and clients
// take the later one for the newer. Clients see only these four bytes.
func timelineID(st *store.Store) string {
	const spread = 1000 // separates restores of the same millisecond, and is less than one
	part := min(st.EpochPart(), math.MaxUint32-spread) + mathrand.Uint32N(spread)
	return fmt.Sprintf("%08x%s", part, random.Hex(12))
}

func writeState(ctx context.Context, path string, meta checkpoint.Meta, records func(put func(k, v []byte) error) error) error {
	db, err := checkpoint.Open(path, checkpoint.Options{})
	if err != nil {
		return err
	}
	stage, err := db.Stage(meta)
	if err == nil {
		if err = records(cancellable(ctx, stage.Put)); err == nil {
			err = stage.Commit()
		}
		if err == nil {
			err = db.Install(stage)
		}
		if err != nil {
			err = errors.Join(err, stage.Abort())
		}
	}
	return errors.Join(err, db.Close())
}

// cancellable returns a function that calls put, but fails once ctx is done.
func cancellable(ctx context.Context, put func(k, v []byte) error) func(k, v []byte) error {
	return func(k, v []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return put(k, v)
	}
}
