package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/doozer-store/doozer/redis/replica"
)

// aclRight is a permission that the agent's user needs, with a command that tests it.
// The command has no effect, since its arguments are invalid. Redis checks
// permissions before arguments.
type aclRight struct {
	name string
	try  []string
}

// rights returns all permissions. CLIENT UNPAUSE takes no arguments that could be
// invalid, so it is queued by MULTI and never executed. It is not tested if the
// user may not run MULTI.
func rights() []aclRight {
	return []aclRight{
		{"ping", []string{"PING"}},
		{"info", []string{"INFO", "server"}},
		{"config|get", []string{"CONFIG", "GET", "none"}},
		{"config|set", []string{"CONFIG", "SET", "none", "none"}},
		{"replicaof", []string{"REPLICAOF", fenceHost, "none"}},
		{"replconf", []string{"REPLCONF", "none"}},
		{"psync", []string{"PSYNC", "?", "none"}},
		{"client|kill", []string{"CLIENT", "KILL", "ID", "none"}},
		{"client|pause", []string{"CLIENT", "PAUSE", "none"}},
		{"", []string{"MULTI"}},
		{"client|unpause", []string{"CLIENT", "UNPAUSE"}},
	}
}

// errRenamed means that Redis lacks a command that the agent needs.
var errRenamed = errors.New("remove rename-command from the configuration of Redis, and restrict users with ACL instead")

// missingRights returns the permissions that the target's user lacks.
func missingRights(ctx context.Context, t replica.Target) (missing []string, err error) {
	c, err := replica.Open(ctx, t)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if lacksSync(ctx, t) {
		missing = append(missing, "+sync")
	}
	for _, r := range rights() {
		_, err := c.Do(ctx, r.try...)
		switch {
		case err == nil:
		case !errors.Is(err, replica.ErrRefused):
			return nil, err
		case r.name != "" && strings.Contains(err.Error(), "unknown command"):
			return nil, fmt.Errorf("the agent needs the command %s; %w", r.try[0], errRenamed)
		case !strings.Contains(err.Error(), "NOPERM"):
		case r.name == "":
			return missing, nil
		default:
			missing = append(missing, "+"+r.name)
		}
	}
	return missing, nil
}

// describeMissingRights returns a message with the permissions that the target's
// user lacks and the remedy. It returns "" if nothing is missing or if the check
// fails.
func describeMissingRights(ctx context.Context, t replica.Target) string {
	missing, err := missingRights(ctx, t)
	if errors.Is(err, errRenamed) {
		return err.Error()
	}
	if err != nil || len(missing) == 0 {
		return ""
	}
	user, _ := t.Credentials()
	return fmt.Sprintf("the agent's user lacks rights; grant them with: redis-cli ACL SETUSER %s %s", cmp.Or(user, "default"), strings.Join(missing, " "))
}

// rightsCheck checks the rights of the agent's user. Only the loop uses it.
type rightsCheck struct {
	*env
	at      time.Time // when they were last checked
	missing string    // what the user lacks, with the remedy; "" if nothing
}

func (r *rightsCheck) check(ctx context.Context) {
	r.at = time.Now()
	missing := describeMissingRights(ctx, r.redis.target)
	if missing != r.missing && missing != "" {
		r.log.Error("Redis rejects commands of the agent", "why", missing)
	}
	r.missing = missing
}

// lacksSync reports whether the target's user lacks the permission for SYNC although
// replicas need it. Only replicas of a Valkey with dual-channel replication do.
func lacksSync(ctx context.Context, t replica.Target) bool {
	s := newRedisClient(t)
	defer s.close()
	on, err := s.get(ctx, "dual-channel-replication-enabled")
	return err == nil && on == "yes" && s.deniesSync(ctx)
}

// deniesSync reports whether the user may not run SYNC. A server that permits SYNC
// rejects it here, because the reply to PING is still pending. So the check starts
// no copy.
func (rc *redisClient) deniesSync(ctx context.Context) bool {
	err := rc.pool.Load().Do(ctx, replica.Command{"PING"}, replica.Command{"SYNC"})[1].Err
	return err != nil && strings.Contains(err.Error(), "NOPERM")
}
