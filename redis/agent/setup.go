package agent

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/rediserr"
	"github.com/doozer-store/doozer/redis/replica"
)

// setup checks a Redis before it takes part, and configures it. Only the loop uses
// it.
type setup struct {
	*env
	state  *observedState
	fence  bootFenceCheck
	rights rightsCheck
	login  loginCheck

	preparedRunID string      // run id of the process that was prepared
	masterAuth    credentials // last set as masterauth
	taken         bool        // Redis belonged to another group when it was last checked
	settings      info        // the settings of Redis that begin with replica-
}

// run prepares a new process, and checks from time to time that the configuration
// is still valid. gated reports that the gate is open.
func (s *setup) run(ctx context.Context, v *failover.View, gated bool) {
	user, password := s.redis.target.Credentials()
	s.login.check(ctx, credentials{s.state.local.RunID, user, password})
	if s.preparedRunID != s.state.local.RunID && !s.state.local.Loading {
		s.prepare(ctx, v, gated)
	} else if time.Since(s.fence.readAt) >= fileEvery && !s.state.local.Loading {
		s.recheck(ctx, v)
	}
	if s.rights.missing != "" && time.Since(s.rights.at) >= rightsEvery {
		s.rights.check(ctx)
	}
	if err := s.setMasterAuth(ctx); err != nil {
		s.log.Warn("setting the password for the master failed", "err", err)
	}
}

// prepare checks a process, and sets it up. It stores any problem in the state. It sets
// preparedRunID if it need not run again for this process.
func (s *setup) prepare(ctx context.Context, v *failover.View, gated bool) {
	before, local := s.state.problem, &s.state.local
	s.state.problem = ""
	if s.preparedRunID == "" {
		// Check first, so that an unsuitable Redis is not changed.
		mark, _ := s.redis.get(ctx, markSetting) // claim reads it again
		owner := s.otherGroup(v, mark)
		s.taken = owner != ""
		if why := cmp.Or(owner, s.check(ctx, v)); why != "" {
			if why != before {
				s.log.Error("this Redis can't take part", "why", why)
			}
			s.state.setProblem(why)
			return
		}
	}
	s.rights.check(ctx)
	if s.rights.missing != "" && !s.joined(v) {
		local.Problem = s.rights.missing
		return
	}
	if err := s.configure(ctx, v, gated); err != nil {
		local.Problem = "setting up Redis failed: " + rediserr.Reason(err)
		s.state.readAt = s.state.readAt.Add(-checkEvery)
		return
	}
	why := s.check(ctx, v)
	s.state.setProblem(why)
	if why != "" {
		s.log.Error("this Redis can't take part", "why", why)
		if s.preparedRunID != "" {
			s.preparedRunID = local.RunID
		}
		return
	}
	if s.preparedRunID == "" {
		// Perhaps only the agent was restarted, not Redis.
		if n, ok := v.Node(s.cfg.Name); ok {
			s.state.setSynced(n.RunID)
		}
	}
	s.preparedRunID = local.RunID
}

// priority returns the node's priority. It is 0 if Redis has replica-priority 0.
func (s *setup) priority() int {
	if s.settings["replica-priority"] == "0" {
		return 0
	}
	return s.cfg.Priority
}

// joined reports whether the node already takes part. Problems are then only
// warnings, because leaving the group would be worse.
func (s *setup) joined(v *failover.View) bool {
	_, ok := v.Node(s.cfg.Name)
	return ok && v.Epoch != 0
}

// configure applies the settings on which the agent relies. They last until Redis
// restarts.
func (s *setup) configure(ctx context.Context, v *failover.View, gated bool) error {
	if err := s.claim(ctx, v); err != nil {
		return err
	}
	// If the group has no register yet, a master keeps accepting writes.
	if v.Epoch != 0 && !gated {
		if err := s.redis.blockWrites(ctx, v); err != nil {
			return err
		}
	}
	// Redis would start a new history if it released the backlog.
	if err := s.redis.set(ctx, "repl-backlog-ttl", 0); err != nil {
		return err
	}
	// Redis's default of five seconds is too long for a replica without data.
	if n, err := s.redis.getInt(ctx, "repl-diskless-sync-delay"); err == nil && n > syncDelayS {
		if err := s.redis.set(ctx, "repl-diskless-sync-delay", syncDelayS); err != nil {
			return err
		}
	}
	if err := s.setAnnounceAddress(ctx); err != nil {
		return err
	}
	if err := s.setMasterAuth(ctx); err != nil {
		return err
	}
	if s.cfg.TLS != nil {
		return s.redis.set(ctx, "tls-replication", "yes")
	}
	return nil
}

// setAnnounceAddress sets the address at which others reach Redis. Its master
// reports that address in INFO and ROLE.
func (s *setup) setAnnounceAddress(ctx context.Context) error {
	if s.cfg.Announce == s.cfg.Redis {
		return nil
	}
	host, port, _ := net.SplitHostPort(s.cfg.Announce) // Config.check has parsed it
	return s.redis.set(ctx, "replica-announce-ip", host, "replica-announce-port", port)
}

// readSettings reads the settings that Sentinel would follow. They can change at any
// time. After an error, the last ones stay.
func (s *setup) readSettings(ctx context.Context) {
	if m, err := s.redis.getAll(ctx, "replica-*"); err == nil {
		s.settings = m
	}
}

// ignored describes the settings that Sentinel would follow, but the agent doesn't.
func (s *setup) ignored() (list []string) {
	if p := s.settings.int("replica-priority"); p != 0 && p != defaultPriority && s.cfg.Priority == defaultPriority {
		list = append(list, fmt.Sprintf("replica-priority %d has no effect; start the agent with --priority, where the highest number wins", p))
	}
	host, port, _ := net.SplitHostPort(s.cfg.Announce)
	if p := s.settings["replica-announce-port"]; p != "" && p != "0" {
		port = p
	}
	if addr := net.JoinHostPort(cmp.Or(s.settings["replica-announce-ip"], host), port); addr != s.cfg.Announce {
		list = append(list, "replica-announce-ip and replica-announce-port have no effect; start the agent with --announce "+addr)
	}
	return list
}

// setMasterAuth sets the credentials with which Redis logs in to its master, unless
// they are already set. It keeps the last ones if Redis refuses the new ones.
func (s *setup) setMasterAuth(ctx context.Context) error {
	c := s.login.tried
	if c.password == "" || s.login.refused || s.masterAuth == c {
		return nil
	}
	err := s.redis.set(ctx, "masterauth", c.password, "masteruser", c.user)
	if err == nil {
		s.masterAuth = c
	}
	return err
}

// check explains why Redis can't take part. It returns "" if there is no
// problem.
func (s *setup) check(ctx context.Context, v *failover.View) string {
	if s.tooOld() {
		return fmt.Sprintf("it is Redis %s; the agent needs %d.0 or later, where CONFIG SET changes several settings at once",
			s.state.info["redis_version"], minMajor)
	}
	s.readSettings(ctx)
	if s.settings["replica-read-only"] == "no" {
		return "replica-read-only is no, so a replica would accept writes; set it to yes, also in the configuration file"
	}
	return s.fence.check(ctx, v, s.joined(v))
}

func (s *setup) tooOld() bool {
	major, _, _ := strings.Cut(s.state.info["redis_version"], ".")
	n, err := strconv.Atoi(major)
	return err == nil && n < minMajor
}

// recheck checks the configuration of a Redis that has already taken part. Someone
// may have changed it, or removed the problem.
func (s *setup) recheck(ctx context.Context, v *failover.View) {
	if s.state.problem != "" {
		s.state.setProblem(s.check(ctx, v))
		return
	}
	s.readSettings(ctx)
	s.fence.check(ctx, v, true)
}

// startError returns the error for a Redis that has never passed the checks in
// prepare.
func (s *setup) startError() error {
	cause := ErrUnfenced
	if s.taken {
		cause = ErrTaken
	} else if s.tooOld() {
		cause = ErrOldRedis
	}
	return fmt.Errorf("%w: %s", cause, s.state.problem)
}

// A Redis belongs to one group. Two groups that share a server by mistake would
// have the same master, and one of them would lose its data. So an agent puts a mark
// into each process of its Redis, and leaves a process with another group's mark alone.
//
// The mark is in the setting markSetting, which only Redis Cluster uses.

const markSetting = "cluster-announce-hostname"

// ownerMark identifies the agent that manages a Redis.
type ownerMark struct {
	cluster  string // id of the store's cluster, in hex
	instance string
	group    string
}

const markPrefix = "doozer"

// String returns the mark as a host name, since Redis accepts nothing else. A host
// name can't contain '_'.
func (m ownerMark) String() string {
	group := strings.NewReplacer("_", "U", "U", "XU", "X", "XX").Replace(m.group)
	return strings.Join([]string{markPrefix, m.cluster, m.instance, group}, ".")
}

// parseMark returns false if text is not a mark.
func parseMark(text string) (m ownerMark, ok bool) {
	f := strings.SplitN(text, ".", 4)
	if len(f) != 4 || f[0] != markPrefix {
		return m, false
	}
	return ownerMark{f[1], f[2], strings.NewReplacer("U", "_", "XU", "U", "XX", "X").Replace(f[3])}, true
}

// mark returns the mark of this agent.
func (e *env) mark() ownerMark {
	m := ownerMark{instance: e.instance, group: e.cfg.Group}
	if c, ok := e.cfg.Store.(interface{ ClusterID() []byte }); ok {
		m.cluster = hex.EncodeToString(c.ClusterID())
	}
	return m
}

// otherGroup explains to which other group a Redis with the given mark belongs, or
// returns "". If the store was lost, the group is in a new cluster, but its agents
// keep their instances, or a backup has their nodes.
func (e *env) otherGroup(v *failover.View, text string) string {
	ours := e.mark()
	old, ok := parseMark(text)
	n, _ := v.Node(e.cfg.Name)
	where := "group " + old.group
	switch {
	case !ok:
		return ""
	case old.group != ours.group:
	case old.cluster == ours.cluster, old.instance == ours.instance, n.Addr == e.cfg.Announce:
		return ""
	default:
		where += " of another doozer cluster"
	}
	return fmt.Sprintf("it belongs to %s; check the address. If that group no longer uses it, run 'redis-cli CONFIG SET %s \"\"' on this server",
		where, markSetting)
}

// claim marks Redis as managed by this agent, unless it belongs to another group. It
// reads and sets the mark in one packet. So if two agents start together, one of them
// sees the mark of the other, and restores it. A repetition would see only its own mark.
func (e *env) claim(ctx context.Context, v *failover.View) error {
	results := e.redis.pool.Load().DoOnce(ctx,
		replica.Command{"CONFIG", "GET", markSetting}, replica.Command{"CONFIG", "SET", markSetting, e.mark()})
	text := parseSettings(results[0].Value)[markSetting]
	if why := e.otherGroup(v, text); why != "" {
		return errors.Join(errors.New(why), e.redis.set(ctx, markSetting, text))
	}
	return cmp.Or(results[0].Err, results[1].Err)
}
