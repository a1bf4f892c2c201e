package line

import (
	"context"
	"encoding/hex"
	"errors"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
)

// Clean deletes files that are known to be unused, without waiting for a TTL: the
// sessions of processes that have exited on this host, the entries of sessions that
// are gone, and the files of empty queues. Sessions that use locks also do this
// periodically, and delete expired sessions too.
func Clean(ctx context.Context, st session.Store) error {
	if err := session.EndExited(ctx, st); err != nil {
		return err
	}
	return deleteUnused(ctx, st)
}

// deleteUnused deletes the entries of sessions that are gone, and then the files of
// empty queues. It reads the entries before the sessions. So if the session of an
// entry is missing, it can't return, because ids are not reused.
func deleteUnused(ctx context.Context, st session.Store) error {
	lines, err := All(ctx, st, "")
	if err != nil {
		return err
	}
	alive := make(map[string]bool)
	for f, err := range st.Walk(ctx, session.Dir+"/*", client.NoValues()) {
		if err != nil {
			return err
		}
		alive[f.Path] = true
	}
	for _, l := range lines {
		left := len(l.Entries)
		for _, e := range l.Entries {
			if !generatedName(e) || alive[session.PathOf(e.Session)] {
				continue
			}
			if err := removeEntry(ctx, st, e); err != nil {
				return err
			}
			left--
		}
		if left > 0 || l.Conf.V != entryVersion {
			continue
		}
		if err := Tidy(ctx, st, l.Name); err != nil {
			return err
		}
	}
	return nil
}

// generatedName reports whether newEntry generated the name of an entry. Files that
// were created by hand are never deleted.
func generatedName(e Entry) bool {
	id, err := hex.DecodeString(e.Session)
	return err == nil && len(id) == 16
}

// Tidy deletes the configuration of an empty queue, and the value that a dead
// leader has left behind. The next users of the queue write them again. If there
// are files below val, tidy keeps everything: "doozer run" uses them to show what
// ran last.
func Tidy(ctx context.Context, st session.Store, name string) error {
	root := Root + "/" + name
	conf, val := root+"/conf", root+"/val"
	unused := client.Missing(root + "/e") // a directory exists only while it contains files
	_, err := st.Txn(ctx, client.Txn{
		If: []client.Cond{unused, client.Missing(val), client.Exists(conf)},
		Do: []client.Op{client.DelOp(conf)},
	})
	var mismatch *client.RevMismatchError
	if errors.As(err, &mismatch) && mismatch.Path == val {
		_, err = st.Txn(ctx, client.Txn{
			If: []client.Cond{unused, client.Exists(val), client.Exists(conf)},
			Do: []client.Op{client.DelOp(val), client.DelOp(conf)},
		})
	}
	if errors.Is(err, client.ErrIsDir) || errors.Is(err, client.ErrRevMismatch) {
		return nil
	}
	return err
}
