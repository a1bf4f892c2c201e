package restore

import (
	"strconv"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/store"
)

// fixEtcdKeys adapts the keys of the etcd port to the revs that a restore has raised. It
// returns the number of revoked leases.
//
// Programs decide who has a lock by comparing revisions with a saved revision. After
// a restore, each waiter would find no older key than its own. So all leases end, which
// makes their owners start over.
func fixEtcdKeys(st *store.Store, node string) (leases int) {
	if st.Raised() == 0 {
		return 0
	}
	end := func(e *store.Event) {
		applyWrite(st, node, "a restore ends all etcd leases", store.Op{Path: e.Path(), Del: true})
	}
	for _, e := range filesOf(st, etcdfile.LeaseDir+"*") {
		if id := etcdfile.LeaseID(e.Path()); id != 0 && livestate.KindOf(e.Path(), e.Value()) == livestate.EtcdLeases {
			leases++
			end(e)
			for _, key := range filesOf(st, etcdfile.Leased(id)+"/*") {
				end(key)
			}
		}
	}
	keys := filesOf(st, etcdfile.KeyDir+"**")
	for _, e := range keys {
		m := etcdfile.MetaOf(etcdfile.Key(e.Path()), e.Message(), e.Rev)
		switch {
		case m.Key == nil:
		case m.Lease != 0:
			end(e)
		case m.Version > 1 && st.Level() < 3: // from level 3 on, the store has raised it
			m.Created += st.Raised()
			applyWrite(st, node, etcdfile.Message("a restore", m), store.Op{Path: e.Path(), Value: e.Value()})
		}
	}
	if len(keys) > 0 { // stored changes may have the old revisions in their messages
		adjustFiles(st, node, store.Op{Path: etcdfile.Compacted, Value: strconv.AppendInt(nil, st.Rev(), 10)})
	}
	return leases
}

// filesOf returns the files that match glob. The caller may then change st.
func filesOf(st *store.Store, glob string) (files []*store.Event) {
	st.Each(glob, func(e *store.Event) { files = append(files, e) })
	return files
}
