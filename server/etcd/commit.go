package etcd

import (
	"math"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// commit writes the changes if the files and ranges that they depend on are unchanged.
func (a *attempt) commit() (int64, error) {
	cmd := &store.Command{Kind: store.Write, Ops: make([]store.Op, len(a.ops))}
	for i, op := range a.ops {
		cmd.Ops[i] = store.Op(op)
	}
	for _, path := range slices.Concat(a.requiredLeases, a.requiredFiles) {
		cmd.Conds = append(cmd.Conds, unchanged(path, math.MaxInt64)) // exists, at any rev
	}
	for path, f := range a.files {
		cmd.Conds = append(cmd.Conds, stillHas(path, f))
	}
	for _, stem := range a.rangeStems() {
		cmd.Conds = append(cmd.Conds, store.Condition{Path: stem + "**", Kind: store.DirUnchanged, Rev: a.rev})
	}
	cmd.Message = etcdfile.LeaseMessage(a.permit.Author(), a.puts()...)
	if a.attribution != nil {
		cmd.Author = a.attribution.author
		cmd.Message = a.attribution.message
	} else {
		a.permit.Stamp(cmd) // the store rejects cmd if this node lacks a change of the rules
	}
	err := a.checkSize(cmd)
	if err != nil && a.iso == optimistic {
		return 0, errStale
	}
	if err != nil {
		return 0, err
	}
	rev, e := a.cfg.Node.Commit(a.ctx, a.permit, cmd)
	return rev, nodeError(e)
}

func (a *attempt) checkSize(cmd *store.Command) error {
	if len(cmd.Message) > store.MaxMessage {
		return errTooManyMixedLeases
	}
	if max(len(cmd.Ops), len(cmd.Conds)) > store.MaxTxnParts {
		return errTooManyChanges
	}
	if cmd.Size() > a.limits.MaxCommand {
		return errTooMuchToWrite(a.limits.MaxCommand)
	}
	return nil
}

// rangeStems returns stems, that is, beginnings of paths, that cover all keys in a.ranges. The
// first attempt has one stem for each range. That may also cover neighbors of the range, which can
// cause a conflict. So later attempts have more and longer stems.
func (a *attempt) rangeStems() []string {
	if len(a.ranges) > store.MaxConds {
		return []string{etcdfile.KeyDir}
	}
	var stems []string
	for _, r := range a.ranges {
		limit := 1
		if a.conflicts > 0 {
			limit = store.MaxConds / len(a.ranges)
		}
		stems = append(stems, r.stems(limit)...)
	}
	slices.Sort(stems)
	return slices.Compact(stems)
}

// puts describes the keys that the attempt puts.
func (a *attempt) puts() []etcdfile.Meta {
	var puts []etcdfile.Meta
	for _, c := range a.changes {
		if !c.del {
			puts = append(puts, etcdfile.Meta{Key: c.key, Lease: c.lease})
		}
	}
	return puts
}

func unchanged(path string, rev int64) store.Condition {
	return store.Condition{Path: path, Kind: store.Unchanged, Rev: rev}
}

// stillHas returns the condition that path still has the file f. If f is nil, the condition is that
// path is still missing.
func stillHas(path string, f *client.File) store.Condition {
	if f == nil {
		return store.Condition{Path: path, Kind: store.Missing}
	}
	return unchanged(path, f.Rev)
}
