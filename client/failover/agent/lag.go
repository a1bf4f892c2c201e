package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
	"github.com/doozer-store/doozer/internal/backoff"
	"github.com/doozer-store/doozer/internal/sleep"
)

// lagMeter measures how far this Redis is behind its master. Only the goroutine of
// stats uses it.
type lagMeter struct {
	*env
	// complete is the time at which this replica last had all data of its master,
	// and linked the time at which its link was last up.
	complete, linked time.Time
	outage           outage
}

// outage measures for how long one Redis process has failed to replicate from one
// master. The lag is no measure of that: it includes the time before Redis was given
// the master's address.
type outage struct {
	runID, master string
	since         time.Time // zero while the link works
}

// observe records the state of the link, and returns for how long it has been broken.
func (o *outage) observe(runID, master string, works bool, now time.Time) time.Duration {
	if works {
		*o = outage{}
		return 0
	}
	if o.since.IsZero() || o.runID != runID || o.master != master {
		*o = outage{runID, master, now}
	}
	return now.Sub(o.since)
}

// measure sets the offsets and the lag in s to current values. For a replica, it
// compares both servers. It returns false if Redis does not respond or is not what
// s says.
func (m *lagMeter) measure(ctx context.Context, v *failover.View, s *failover.Stat) bool {
	ctx, cancel := context.WithTimeout(ctx, lagLimit)
	defer cancel()
	own, err := m.redis.info(ctx, "replication")
	if err != nil || own["master_replid"] != s.ReplID || (own["role"] == "master") != (s.Role == failover.RoleMaster) {
		return false
	}
	s.Offset = own.int("master_repl_offset")
	if s.Role == failover.RoleMaster {
		return true
	}
	addr := v.Register.Addr
	if own.own().Source != addr {
		return false
	}
	now := time.Now()
	its, err := m.redis.infoAt(ctx, addr, "replication", "persistence")
	if err == nil && its["master_replid"] == s.ReplID {
		s.MasterOffset = its.int("master_repl_offset")
		// If the link works, the rest arrives within milliseconds.
		poll := backoff.Backoff{Min: lagPoll, Max: lagLimit}
		for s.Offset < s.MasterOffset && sleep.For(ctx, poll.Fail()) == nil {
			if in, err := m.redis.info(ctx, "replication"); err == nil {
				own, s.Offset = in, in.int("master_repl_offset")
			}
		}
		if s.Offset >= s.MasterOffset {
			s.MasterOffset, m.complete = s.Offset, now
		}
	}
	link := own.own().Link
	if link == "up" || m.linked.IsZero() {
		m.linked = now
	}
	switch {
	case s.MasterOffset != 0 && !m.complete.IsZero():
		s.LagMs = time.Since(m.complete).Milliseconds()
	case link != "up":
		s.LagMs = max(own.lag(), time.Since(m.linked)).Milliseconds()
	default:
		s.LagMs = own.lag().Milliseconds()
	}
	works := link == "up" || link == "sync" && (wait.TimedOut(err) || its.copying())
	broken := m.outage.observe(s.RunID, addr, works, now) >= downAfter
	silent := link == "up" && s.LagMs >= silentAfter.Milliseconds()
	s.LinkWhy = ""
	if broken || silent {
		s.LinkWhy = linkProblem(addr, link, its, err)
	}
	return true
}

// copying reports whether a master is sending a full copy, or preparing one. A
// replica that the master rejects also reports that it waits for a copy.
func (in info) copying() bool {
	for name, value := range in {
		if strings.HasPrefix(name, "slave") && strings.Contains(value, ",state=") && !strings.Contains(value, ",state=online") {
			return true
		}
	}
	return false
}

// linkProblem explains why a replica receives nothing from the master at addr. its
// is the INFO of the master, or err the reason why the master did not respond.
func linkProblem(addr, link string, its info, err error) string {
	var errno syscall.Errno
	switch {
	case errors.As(err, &errno) && !wait.TimedOut(err):
		return fmt.Sprintf("can't connect to the master at %s: %v", addr, errno)
	case err != nil:
		return fmt.Sprintf("can't connect to the master at %s: %s", addr, wait.Reason(err))
	case link == "up":
		return "it receives data more slowly than the master writes"
	case its["rdb_last_bgsave_status"] == "err":
		return "the master can't create a copy of its data; its log has the reason"
	}
	return "Redis can't replicate from " + addr + ", although its agent can connect there; the logs of both servers have the reason"
}

// Lag returns how far this Redis is behind its master. It queries both servers.
// bytes is -1 if the master does not respond. age is zero if the replica has all
// data, otherwise the time since it last heard from its master. ok is false if this
// Redis is not a replica of the group's master.
func (a *Agent) Lag() (bytes int64, age time.Duration, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), lagLimit)
	defer cancel()
	v := a.f.View()
	own, err := a.redis.info(ctx, "replication")
	if err != nil || own["role"] != "slave" || !v.Register.Writable() || own.own().Source != v.Register.Addr {
		return 0, 0, false
	}
	its, err := a.redis.infoAt(ctx, v.Register.Addr, "replication")
	if err != nil || its["master_replid"] != own["master_replid"] {
		return -1, own.lag(), true
	}
	bytes = max(0, its.int("master_repl_offset")-own.int("master_repl_offset"))
	if bytes == 0 && own.own().Link == "up" {
		return 0, 0, true
	}
	return bytes, own.lag(), true
}
