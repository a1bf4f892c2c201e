// Package audit (internal to doozer) records the callers that a node accepts or rejects.
//
// Recorder counts rejections, logs them, combining equal ones into one line, and
// passes a Notice of each connection, first use of an identity and rejection to the
// node's audit log. It never blocks a caller.
package audit

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/repeatlog"
	"github.com/doozer-store/doozer/store"
)

// Notice is one entry of the audit log. It never contains a file's value.
type Notice struct {
	Time  time.Time `json:"time"`
	Event string    `json:"event"`         // "connect", "use", "refuse" or "rule"
	Why   string    `json:"why,omitempty"` // of "refuse": the label of doozer_refused_total
	// Identity is the caller's name in the history, "" if the caller is unknown. If
	// Event is "rule", it is the author of the change.
	Identity string `json:"identity,omitempty"`
	Address  string `json:"address,omitempty"`
	Key      string `json:"key,omitempty"`  // fingerprint of the key that the caller presented
	Call     string `json:"call,omitempty"` // the rejected call, such as "get"
	Path     string `json:"path,omitempty"` // the path of the rejected call, or of the rule
	Rev      int64  `json:"rev,omitempty"`  // rev of the rule's change
	Del      bool   `json:"del,omitempty"`  // the rule was deleted
}

// Reasons for rejecting a caller, as values of Notice.Why.
const (
	Denied    = "denied"    // the access rules don't allow the call
	Unknown   = "unknown"   // no rule has the key or token, or the caller presented neither
	Handshake = "handshake" // the TLS handshake failed
	Share     = "share"     // the identity has used its share of a resource
	Limit     = "limit"     // the identity exceeds the request rate of its rule
	Conns     = "conns"     // the client port has reached its limit of connections or handshakes
)

// Reasons lists all reasons.
var Reasons = [...]string{Denied, Unknown, Handshake, Share, Limit, Conns}

// Recorder counts, logs and audits the callers of a node. It is safe for concurrent
// use.
type Recorder struct {
	count    func(why string)
	audit    func(Notice) // may be nil
	now      func() time.Time
	log      *slog.Logger
	refusals repeatlog.Log
	uses     useSet
}

// New returns a Recorder. It calls count for each rejection, with the reason, and
// audit, which may be nil and must not block, for each Notice. The caller runs Run.
func New(count func(why string), audit func(Notice), log *slog.Logger, now func() time.Time) *Recorder {
	return &Recorder{count: count, audit: audit, now: now, log: log}
}

// Run waits until ctx is done, and then logs the rejections that were only counted.
func (r *Recorder) Run(ctx context.Context) {
	<-ctx.Done()
	r.refusals.Close()
}

// HasAuditLog reports whether there is an audit log.
func (r *Recorder) HasAuditLog() bool { return r.audit != nil }

// FirstUse reports whether the audit log lacks a call of identity from host.
func (r *Recorder) FirstUse(identity, host string) bool {
	return r.audit != nil && identity != "" && r.uses.add(use{identity, host})
}

// Refused counts, logs and audits a rejected call or connection on any port of the
// node. If Why is empty, it becomes Unknown or, for a known Identity, Denied.
func (r *Recorder) Refused(n Notice) {
	switch {
	case n.Why != "":
	case n.Identity == "":
		n.Why = Unknown
	default:
		n.Why = Denied
	}
	r.Limited(n)
	r.Record("refuse", n)
}

// Limited counts and logs a call or connection that was rejected because of a
// limit. Such rejections are not audited, because they can be very frequent and say
// nothing about access rights.
func (r *Recorder) Limited(n Notice) {
	r.count(n.Why)
	host, _, err := net.SplitHostPort(n.Address)
	if err != nil {
		host = n.Address
	}
	r.refusals.Add(n.Why, use{n.Identity, host}, func(times int) {
		args := []any{"why", n.Why}
		for _, f := range [][2]string{{"identity", n.Identity}, {"address", n.Address}, {"key", n.Key}, {"call", n.Call}, {"path", n.Path}} {
			if f[1] != "" {
				args = append(args, f[0], f[1])
			}
		}
		r.log.Warn("refused", append(args, "times", times)...)
	})
}

// Record audits an event: a connection ("connect"), the first call of an identity
// from a host ("use"), or a rejection ("refuse").
func (r *Recorder) Record(event string, n Notice) {
	if r.audit != nil {
		n.Time = r.now()
		n.Event = event
		r.audit(n)
	}
}

// maxUses is the number of identities and hosts after which uses forgets all.
const maxUses = 10_000

// useSet holds the identities that have made calls, with the hosts of the callers.
type useSet struct {
	mu    sync.Mutex
	known map[use]bool
}

type use struct{ identity, host string }

// add reports whether u is new.
func (s *useSet) add(u use) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known[u] {
		return false
	}
	if s.known == nil || len(s.known) >= maxUses {
		s.known = map[use]bool{}
	}
	s.known[u] = true
	return true
}

// RuleChange returns the Notice of e, the change of an access rule.
func RuleChange(e *store.Event) Notice {
	return Notice{Time: time.Unix(0, e.Time), Event: "rule", Identity: e.Author(), Path: e.Path(), Rev: e.Rev, Del: e.Del()}
}
