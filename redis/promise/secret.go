package promise

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// macHeader is the header with the signature of a request or response: the
// HMAC-SHA256 of the body in hex.
const macHeader = "Doozer-Mac"

// Prefixes of the signed text, so that a request can't pass for a response.
const (
	requestLabel  = "question\n"
	responseLabel = "answer\n"
)

// secret is the shared key that authenticates the agents of a group to each other.
// It is read periodically while the group is failsafe, and created if it is
// missing. It is safe for concurrent use.
type secret struct {
	cfg *Config

	mu  sync.Mutex // guards the fields below
	key []byte     // nil if unknown
	why string     // why the key is unknown
}

// mac returns the signature of the parts, or nil if the secret is unknown.
func (s *secret) mac(what string, parts ...[]byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.key == nil {
		return nil
	}
	h := hmac.New(sha256.New, s.key)
	h.Write([]byte(what))
	for _, p := range parts {
		h.Write(p)
	}
	return h.Sum(nil)
}

// sign returns the signature of the parts in hex, or "" if the secret is unknown.
func (s *secret) sign(what string, parts ...[]byte) string {
	return hex.EncodeToString(s.mac(what, parts...))
}

// verify reports whether a signature in hex matches the parts.
func (s *secret) verify(signature, what string, parts ...[]byte) bool {
	want := s.mac(what, parts...)
	got, err := hex.DecodeString(signature)
	return want != nil && err == nil && hmac.Equal(got, want)
}

// unknown explains why the secret is unknown. It returns "" if the secret is known
// or not needed.
func (s *secret) unknown() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.why
}

func (s *secret) run(ctx context.Context) {
	for ctx.Err() == nil {
		if s.cfg.Follower.View().Conf.Failsafe {
			s.read(ctx)
			_ = sleep.For(ctx, secretEvery)
		} else {
			_ = sleep.For(ctx, checkEvery)
		}
	}
}

// read updates the secret. A known secret stays valid during an outage of the
// store, because promises need it then.
func (s *secret) read(ctx context.Context) {
	key, err := s.load(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.key, s.why = key, ""
	case s.key == nil || errors.Is(err, client.ErrDenied) || errors.Is(err, errShort):
		why := "failsafe has no effect: reading the agents' secret: " + err.Error()
		if why != s.why && ctx.Err() == nil {
			s.cfg.Logger.Warn(why)
		}
		s.key, s.why = nil, why
	}
}

var errShort = fmt.Errorf("it has less than %d bytes; delete it, and an agent creates another", minSecret)

func (s *secret) load(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	path := failover.Paths(s.cfg.Group).Secret()
	f, err := s.cfg.Store.Get(ctx, path)
	if errors.Is(err, client.ErrNotExist) {
		_, err = s.cfg.Store.Txn(ctx, client.Txn{
			If: []client.Cond{client.Missing(path)},
			Do: []client.Op{client.SetOp(path, []byte(rand.Text()))},
		})
		if err == nil || errors.Is(err, client.ErrRevMismatch) { // another agent was faster
			f, err = s.cfg.Store.Get(ctx, path)
		}
	}
	if err == nil && len(f.Value) < minSecret {
		err = fmt.Errorf("%s: %w", path, errShort)
	}
	return f.Value, err
}
