package httpsession

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/internal/sys/random"
	doozerpb "github.com/doozer-store/doozer/proto"
)

const (
	// idSize is the number of random bytes in the id of a session.
	idSize = 16
	// closeBatch is the number of queue entries that are deleted together with the
	// session file. With the instances, they fill a transaction.
	closeBatch = 127 - maxInstances
)

// heartbeatAck is the part of a response that acknowledges a heartbeat.
type heartbeatAck struct {
	Session string `json:"session"`
	TTLms   int64  `json:"ttl_ms"`
	// LastsMs is omitted if the request was not a heartbeat.
	LastsMs int64 `json:"lasts_ms,omitempty"`
}

// acknowledge returns the acknowledgement of a heartbeat. This node now receives the
// session's heartbeats, so it cleans up if the session, or another member of its services, expires.
func (c *call) acknowledge(f *sessionFile) heartbeatAck {
	c.expectHeartbeat(f)
	c.reapServicesOf(f)
	return heartbeatAck{Session: c.Session, TTLms: f.TTLms, LastsMs: f.Lasts().Milliseconds()}
}

// openSession serves POST /v1/sessions.
func (c *call) openSession() (int, any, error) {
	ttl := cmp.Or(c.TTLms, liveness.DefaultTTL.Milliseconds())
	if least, most := liveness.MinTTL.Milliseconds(), liveness.MaxTTL.Milliseconds(); ttl < least || ttl > most {
		return 0, nil, badRequest("ttl_ms is %d: use a number from %d to %d", ttl, least, most)
	}
	if err := c.authorize(HaveSession, ""); err != nil {
		return 0, nil, err
	}
	c.Session = random.Hex(idSize)
	f := &sessionFile{path: liveness.PathOf(c.Session)}
	f.Record = liveness.Record{V: 1, TTLms: ttl, Beat: 1, Mark: c.Mark, Who: c.Who, Host: c.Host}
	f.By = c.identity
	if _, err := c.st.Rev(c.ctx, client.Served(func(h client.Header) { f.Epoch = h.Epoch })); err != nil {
		return 0, nil, err
	}
	if f.Epoch == 0 {
		return 0, nil, newError(doozerpb.Code_NO_QUORUM, "", "the cluster is still being founded: try again")
	}
	if err := c.commit(client.Txn{If: []client.Cond{client.Missing(f.path)}, Do: []client.Op{f.write()}}); err != nil {
		return 0, nil, err
	}
	return http.StatusCreated, c.acknowledge(f), nil
}

// authorizeSession prepares a request whose path names a session.
func (c *call) authorizeSession() error {
	c.Session = c.name
	if err := c.checkSession(); err != nil {
		return err
	}
	return c.authorize(HaveSession, "")
}

// heartbeat serves PUT /v1/sessions/ID.
func (c *call) heartbeat() (int, any, error) {
	if err := c.authorizeSession(); err != nil {
		return 0, nil, err
	}
	f, err := c.change(func(*sessionFile) (client.Txn, error) { return client.Txn{MaxDelay: heartbeatDelay}, nil })
	if err != nil {
		return 0, nil, err
	}
	return http.StatusOK, c.acknowledge(f), nil
}

// closeResponse is the response to DELETE /v1/sessions/ID.
type closeResponse struct {
	// Released is the number of queue entries and instances that the session had.
	Released int `json:"released"`
}

// closeSession serves DELETE /v1/sessions/ID. It succeeds if the session is already
// gone, so it can be repeated.
func (c *call) closeSession() (int, any, error) {
	if err := c.authorizeSession(); err != nil {
		return 0, nil, err
	}
	for range maxAttempts {
		released, err := c.deleteSession()
		if !interfered(err) {
			return http.StatusOK, closeResponse{released}, err
		}
	}
	return 0, nil, errContended()
}

// deleteSession deletes the session file and the files that the session owns. It
// lists them after it has read the session, and requires that the session is
// unchanged. So the list is complete.
func (c *call) deleteSession() (released int, err error) {
	f, err := c.readFile()
	if errors.Is(err, client.ErrNotExist) {
		return 0, lockqueue.RemoveEntries(c.ctx, c.st, c.Session)
	}
	if err != nil {
		return 0, err
	}
	entries, err := lockqueue.EntriesOf(c.ctx, c.st, c.Session, "")
	if err != nil {
		return 0, err
	}
	t := client.Txn{If: []client.Cond{client.Unchanged(f.path, f.rev)}, Do: []client.Op{client.DelOp(f.path)}}
	for _, path := range f.Instances {
		own, err := c.ownsInstance(path)
		if err != nil {
			return 0, err
		}
		if own {
			t.Do = append(t.Do, client.DelOp(path))
		}
	}
	for _, e := range entries[:min(len(entries), closeBatch)] {
		t.Do = append(t.Do, client.DelOp(e.Path))
	}
	if err := c.commit(t); err != nil {
		return 0, err
	}
	c.changed = true
	if len(entries) > closeBatch {
		err = lockqueue.RemoveEntries(c.ctx, c.st, c.Session)
	}
	for _, e := range entries {
		_ = lockqueue.Tidy(c.ctx, c.st, e.Name()) // the sweep tries again
	}
	return len(entries) + len(f.Instances), err
}
