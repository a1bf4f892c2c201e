package transport

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/proto/peerpb"
)

// MissingRunError names a run of a peer, that is, one start of its process. This node has seen the
// run, but the peer's data directory has no record of it, so that directory must be an older copy.
// If the error of Config.Authorize wraps it, the peer receives the run and can check that its
// directory lacks it.
type MissingRunError struct{ Number, ID uint64 }

func (r *MissingRunError) Error() string {
	return fmt.Sprintf("its data directory has no record of run %d", r.Number)
}

// RefusedError is the reason why a peer refused this node's Hello. By describes the
// peer. It is nil if the peer did not send it.
type RefusedError struct {
	Reason string
	By     *peerpb.Refusal
}

func (e *RefusedError) Error() string { return e.Reason }

// authorize calls Config.Authorize and converts its error to a grpc status.
func (t *Transport) authorize(h *peerpb.Hello, by credentials.AuthInfo) error {
	return t.refusal(h, t.c.Authorize(h, by))
}

// refusal converts an error about a Hello to a grpc status, and logs it unless an
// equal one was logged recently.
func (t *Transport) refusal(h *peerpb.Hello, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrTryAgain) {
		t.c.Logger.Debug("peer must try again", "peer", h.GetFrom(), "name", h.GetName(), "err", err)
		return status.Error(codes.Unavailable, err.Error())
	}
	from, name := h.GetFrom(), h.GetName()
	t.refusals.Add("peer", fmt.Sprintf("%d %.1000s", from, err), func(times int) {
		t.c.Logger.Warn("peer refused", "peer", from, "name", name, "err", err, "times", times)
	})
	own := &peerpb.Refusal{ClusterId: t.c.ClusterID(), Incarnation: t.c.Incarnation, Founded: t.c.RunHistory().GetFounded(), Epoch: t.c.Epoch()}
	if run, ok := errors.AsType[*MissingRunError](err); ok {
		own.Run, own.RunId = run.Number, run.ID
	}
	s := status.New(codes.FailedPrecondition, err.Error())
	if with, err := s.WithDetails(own); err == nil {
		s = with
	}
	return s.Err()
}

// checkEpoch returns an error if the caller belongs to the same cluster, but has
// data from before a restore. It must be called before ids are compared, because a
// restore may change them.
func (t *Transport) checkEpoch(h *peerpb.Hello) error {
	was := h.GetEpoch()
	is := t.c.Epoch()
	id := t.c.ClusterID()
	if was == 0 || was >= is || len(id) == 0 || !bytes.Equal(id, h.GetClusterId()) {
		return nil
	}
	return t.refusal(h, fmt.Errorf("the cluster continued from a backup or a recovery without node %s (timeline %d, not %d): "+
		"start that node with an empty data directory and --join", h.GetName(), is, was))
}

// refusedError converts the grpc status of a refusal to a RefusedError.
func refusedError(err error) *RefusedError {
	s := status.Convert(err)
	e := &RefusedError{Reason: s.Message()}
	for _, d := range s.Details() {
		if by, ok := d.(*peerpb.Refusal); ok {
			e.By = by
		}
	}
	return e
}

// incomingStream is a Messages stream from a peer. Streams are compared by pointer.
type incomingStream struct {
	hello   *peerpb.Hello
	by      credentials.AuthInfo
	refused error // if not nil, the next message ends the stream with this error; guarded by link.mu
}

// Incoming returns the Hello of the open stream from a peer, or nil.
func (t *Transport) Incoming(id uint64) *peerpb.Hello {
	l := t.link(id)
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.incoming == nil {
		return nil
	}
	return l.incoming.hello
}

// Reauthorize calls Config.Authorize again for all peers that are connected to this
// node. If a peer is refused, its next message ends the stream.
func (t *Transport) Reauthorize() {
	for _, l := range *t.links.Load() {
		l.mu.Lock()
		in := l.incoming
		l.mu.Unlock()
		if in == nil {
			continue
		}
		err := t.authorize(in.hello, in.by)
		l.mu.Lock()
		in.refused = err
		l.mu.Unlock()
	}
}

var errReplaced = status.Error(codes.Aborted, "replaced by another stream, or removed")

// checkIncoming returns an error if the stream must end.
func (l *link) checkIncoming(in *incomingStream) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.incoming != in {
		return errReplaced
	}
	return in.refused
}

// checkControl returns an error if the Control stream of a session must end. It ends
// for the same reasons as the Messages stream.
func (l *link) checkControl(session uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.incoming == nil || l.incoming.hello.GetSession() != session {
		return errReplaced
	}
	return l.incoming.refused
}

// removeIncoming records the end of a stream from the peer. It reports whether in
// was the newest stream.
func (l *link) removeIncoming(in *incomingStream) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.incoming != in {
		return false
	}
	l.incoming = nil
	return true
}
