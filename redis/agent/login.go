package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/replica"
)

// refusedNote is the note of a server that refuses its agent's password.
const refusedNote = "Redis refuses the agent's password, so failover can't work; make --auth-file and Redis agree"

// loginCheck finds out whether the agent can log in to Redis. Open connections don't show that,
// since they outlive their password and their certificates. But a promotion needs new ones. Only
// the loop uses it.
type loginCheck struct {
	*env
	tried   credentials // of the last check
	at      time.Time   // when it was made
	refused bool
	note    string // explains refused
	// warnings are about the certificates of the last login that will expire soon.
	warnings []string
}

// credentials are a login at one process of Redis.
type credentials struct{ runID, user, password string }

// check tries c if it is new, or if the last check is old. Without a clear reply, the last
// result stays.
func (l *loginCheck) check(ctx context.Context, c credentials) {
	every := loginEvery
	if l.refused {
		every = checkEvery
	}
	if c == l.tried && time.Since(l.at) < every {
		return
	}
	l.tried = c
	l.at = time.Now()
	ctx, cancel := context.WithTimeout(ctx, loginLimit)
	defer cancel()
	// This target has no Reserve, so that the connection is new. One that was opened before Redis
	// got its first password needs none, and would prove nothing.
	var chains certChains
	conn, err := replica.Open(ctx, replica.Target{Addr: l.cfg.Redis, TLS: chains.record(l.cfg.TLS), User: c.user, Password: c.password})
	if err == nil {
		defer conn.Close()
		_, err = conn.Do(ctx, "INFO", "server")
	}
	note := certificateNote(err)
	if errors.Is(err, replica.ErrLogin) {
		note = refusedNote
	}
	if err != nil && note == "" {
		return
	}
	if note != "" && note != l.note {
		l.log.Error(note, "err", err)
	}
	l.refused = note != ""
	l.note = note
	warnings := chains.warnings()
	for _, w := range warnings {
		if !slices.Contains(l.warnings, w) {
			l.log.Warn(w)
		}
	}
	l.warnings = warnings
}

// acceptsLogin reports whether n is another node whose Redis runs, and accepts its agent's login.
func (a *Agent) acceptsLogin(n failover.NodeView) bool {
	runs := n.Alive && n.Stat.Role != failover.RoleDown
	return n.Name != a.cfg.Name && runs && !n.Stat.LoginRefused
}
