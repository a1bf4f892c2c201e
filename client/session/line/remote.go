package line

import (
	"context"
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/session"
)

// The functions in this file are for a program that manages the entries of other
// programs' sessions, as package web does. They keep no state between calls.

// EntryPath returns the path of the n-th entry that the session id has in a queue.
// The error wraps ErrBadName or ErrBadLimit if the spec is invalid.
func (sp Spec) EntryPath(id string, n int) (string, error) {
	err := sp.check()
	return sp.entryPath(id, fmt.Sprint(n)), err
}

// Add returns a transaction that creates the entry at path, which is a result of
// EntryPath. The caller must add the condition that the session file is unchanged.
// If the queue is used in another way, the error wraps ErrConf.
func (sp Spec) Add(ctx context.Context, st session.Store, path string) (client.Txn, error) {
	if err := sp.check(); err != nil {
		return client.Txn{}, err
	}
	conf, confOps, err := sp.matchConf(ctx, st)
	if err != nil {
		return client.Txn{}, err
	}
	return client.Txn{
		If: []client.Cond{client.Missing(path), conf},
		Do: append([]client.Op{client.SetOp(path, recipe.JSON(body{V: entryVersion, Nonce: nonce(), Why: sp.Why}))}, confOps...),
	}, nil
}

// Read returns the state of one queue at one rev, and that rev.
func Read(ctx context.Context, st session.Store, name string) (s State, rev int64, err error) {
	if err := checkName(name); err != nil {
		return State{}, 0, err
	}
	if rev, err = st.Rev(ctx); err != nil {
		return State{}, 0, err
	}
	s.Name = name
	s.Entries, err = readEntries(ctx, st, Root+"/"+name+"/e/*", client.AtRev(rev))
	if err != nil || len(s.Entries) == 0 {
		return s, rev, err
	}
	if s.Conf, _, err = readConf(ctx, st, name, client.AtRev(rev)); err != nil && !errors.Is(err, client.ErrNotExist) {
		return State{}, 0, err
	}
	s.Conf.Limit = max(s.Conf.Limit, 1)
	s.Holders = holders(s.Entries, s.Conf.Limit)
	return s, rev, nil
}

// Ahead returns the entries that Entries[i] waits for. The entry holds the lock if
// they are fewer than the limit.
func (s *State) Ahead(i int) []Entry { return ahead(s.Entries[:i], s.Entries[i].Shared) }

// Name returns the name of the entry's queue.
func (e *Entry) Name() string {
	name, _ := partOf(e.Path)
	return name
}

// EntriesOf returns the entries of the session id in the queue with the given name,
// or in all queues if name is "".
func EntriesOf(ctx context.Context, st session.Store, id, name string) ([]Entry, error) {
	if name == "" {
		name = "**"
	}
	return readEntries(ctx, st, Root+"/"+name+"/e/"+id+"-*")
}

// RemoveEntries deletes the entries of a session whose file is gone, and the files of
// the queues that are then empty.
func RemoveEntries(ctx context.Context, st session.Store, id string) error {
	list, err := EntriesOf(ctx, st, id, "")
	for _, e := range list {
		err = errors.Join(err, removeEntry(ctx, st, e))
		_ = Tidy(ctx, st, e.Name()) // the sweep tries again
	}
	return err
}
