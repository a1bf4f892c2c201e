package httpsession

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/format/livestate"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// sessionRecord is the content of a session file that a Service has written. Other clients
// read it as a liveness.Record.
type sessionRecord struct {
	liveness.Record
	livestate.WebSession
	// Instances has the paths of the instances that the session has registered.
	Instances []string `json:"instances,omitempty"`
}

// sessionFile is a session as it was read.
type sessionFile struct {
	sessionRecord
	path     string
	rev      int64
	restored bool // the store was restored after the session was opened
}

// write returns the operation that writes the record.
func (f *sessionFile) write() client.Op {
	value, _ := json.Marshal(f.sessionRecord) // can't fail for numbers and text
	return client.SetOp(f.path, value)
}

// readFile reads the session that the request names, if it belongs to the caller.
func (c *call) readFile() (*sessionFile, error) {
	var epoch uint64
	path := liveness.PathOf(c.Session)
	file, err := c.st.Get(c.ctx, path, client.Served(func(h client.Header) { epoch = h.Epoch }))
	if err != nil {
		return nil, err
	}
	f := &sessionFile{path: path, rev: file.Rev}
	if json.Unmarshal(file.Value, &f.sessionRecord) != nil || f.Epoch == 0 || f.By != c.identity {
		return nil, newError(doozerpb.Code_DENIED, path, "the session belongs to another client: open one with POST /v1/sessions")
	}
	// The caller may have written the file itself.
	f.Instances = slices.DeleteFunc(f.Instances, func(path string) bool { return !c.isInstancePath(path) })
	f.Instances = f.Instances[:min(len(f.Instances), maxInstances)]
	f.restored = f.Epoch != epoch
	return f, nil
}

// readSession is like readFile, but fails with NOENT if the session is lost.
func (c *call) readSession() (*sessionFile, error) {
	f, err := c.readFile()
	switch {
	case errors.Is(err, client.ErrNotExist):
		return nil, c.sessionLost("it has expired or was closed")
	case err == nil && f.restored:
		return nil, c.sessionLost("the store was restored from a backup")
	}
	return f, err
}

func (c *call) sessionLost(why string) error {
	return newError(doozerpb.Code_NOENT, liveness.PathOf(c.Session), "the session and its locks are lost: %s", why)
}

// change applies the request at most once, together with a heartbeat, and returns
// the session. plan returns the changes of the request, which may be none. It may
// modify the session's record. It is called again if a condition fails, and not at
// all if an earlier attempt of the request was applied.
//
// One transaction makes the change and rewrites the session file, on condition that
// this file is unchanged. The file records the random mark of the request, and a
// request lists the marks that may precede it. So a retry finds its own mark, and a
// delayed request finds a mark that it does not list.
func (c *call) change(plan func(*sessionFile) (client.Txn, error)) (*sessionFile, error) {
	for range maxAttempts {
		f, err := c.readSession()
		if err != nil {
			return nil, err
		}
		switch {
		case c.Mark == "" || f.Mark == "":
		case c.Mark == f.Mark:
			c.changed = true
			return f, nil
		case !slices.Contains(c.After, f.Mark):
			return nil, c.sessionLost("after does not list the mark of its last request, so this request is late, or another process uses the session")
		}
		t, err := plan(f)
		if err != nil {
			return nil, err
		}
		f.Beat++
		if c.Mark != "" {
			f.Mark = c.Mark
		}
		t.If = append(t.If, client.Unchanged(f.path, f.rev))
		t.Do = append(t.Do, f.write())
		err = c.commit(t)
		if errors.Is(err, client.ErrTooLarge) && f.Beat%10 == 0 {
			f.Beat-- // a full store has no room for another digit
			t.Do[len(t.Do)-1] = f.write()
			err = c.commit(t)
		}
		if !interfered(err) {
			c.changed = err == nil
			return f, err
		}
	}
	return nil, errContended()
}

// commit executes t for the caller.
func (c *call) commit(t client.Txn) error {
	t.Message = c.message()
	_, err := c.st.Txn(c.ctx, t)
	return err
}

// message returns the message of the caller's changes. Their author is the node, so it names the caller.
func (c *call) message() string {
	if c.identity == "" {
		return ""
	}
	return "for " + c.identity
}

// interfered reports whether a transaction failed because another write changed or
// deleted one of its files.
func interfered(err error) bool {
	return errors.Is(err, client.ErrRevMismatch) || errors.Is(err, client.ErrNotExist)
}

// deleteIfExists adds the deletion of a file to t, unless someone has already
// deleted the file.
func (c *call) deleteIfExists(t *client.Txn, path string) error {
	_, err := c.st.Get(c.ctx, path)
	if err == nil {
		t.Do = append(t.Do, client.DelOp(path))
	}
	if errors.Is(err, client.ErrNotExist) {
		return nil
	}
	return err
}

func errContended() error {
	return newError(doozerpb.Code_OVERLOADED, "", "other requests keep changing the session or the lock; nothing was done")
}
