package agenthost

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/replica"
)

// verifyLimit bounds the check of a password at Redis, with the wait for other checks. After
// that, the password is refused.
const verifyLimit = time.Second

// sharedLogin is the sentinel.Verifier of a port that has the same login as a Redis. Clients
// then use one password for both, and can't all change it at the moment at which the agent does.
// So the port accepts each password that the user has in Redis. That grants nothing new: the
// user can read the agent's password there, with CONFIG GET masterauth.
type sharedLogin struct {
	port   login
	agents []agent.Config
	// turn permits one check at a time, so that clients with a wrong password can't use up
	// the connections of Redis.
	turn chan struct{}
	// checks lets simultaneous logins with one password share a check. A busy Redis could not
	// answer them all within verifyLimit.
	checks singleflight.Group
}

func newSharedLogin(cfg *Config) *sharedLogin {
	return &sharedLogin{port: cfg.Credentials, agents: cfg.Agents, turn: make(chan struct{}, 1)}
}

// Accepts implements sentinel.Verifier.
func (s *sharedLogin) Accepts(ctx context.Context, password string) bool {
	if password == "" { // replica.Open would send no AUTH
		return false
	}
	result := s.checks.DoChan(password, func() (any, error) { // ends within verifyLimit
		return s.check(context.WithoutCancel(ctx), password), nil
	})
	select {
	case r := <-result:
		return r.Val.(bool)
	case <-ctx.Done():
		return false
	}
}

// check asks each Redis that has the port's login whether it accepts the password.
func (s *sharedLogin) check(ctx context.Context, password string) bool {
	ctx, cancel := context.WithTimeout(ctx, verifyLimit)
	defer cancel()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return false
	}
	user, current := s.port()
	for _, a := range s.agents {
		if a.Credentials == nil {
			continue
		}
		if u, p := a.Credentials(); u != user || p != current {
			continue
		}
		if hasPassword(ctx, replica.Target{Addr: a.Redis, TLS: a.TLS, User: user, Password: password}) {
			return true
		}
	}
	return false
}

// hasPassword reports whether the target's password is one of its user's.
func hasPassword(ctx context.Context, t replica.Target) bool {
	c, err := replica.Open(ctx, t)
	if err != nil {
		return false
	}
	defer c.Close()
	if t.User == "" {
		return true
	}
	// If AUTH names a user that has no password, Redis accepts any.
	_, err = c.Do(ctx, "AUTH", t.User, rand.Text())
	return errors.Is(err, replica.ErrRefused)
}
