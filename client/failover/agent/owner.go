package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/client/failover"
)

// A Redis belongs to one group. Two groups that share a server by mistake would
// have the same master, and one of them would lose its data. So an agent puts a mark
// into each process of its Redis, and leaves a process with another group's mark alone.
//
// The mark is in the setting markSetting, which only Redis Cluster uses.

const markSetting = "cluster-announce-hostname"

// mark identifies the agent that manages a Redis.
type mark struct {
	cluster  string // id of the store's cluster, in hex
	instance string
	group    string
}

const markPrefix = "doozer"

// String returns the mark as a host name, since Redis accepts nothing else. A host
// name can't contain '_'.
func (m mark) String() string {
	group := strings.NewReplacer("_", "U", "U", "XU", "X", "XX").Replace(m.group)
	return strings.Join([]string{markPrefix, m.cluster, m.instance, group}, ".")
}

// parseMark returns false if text is not a mark.
func parseMark(text string) (m mark, ok bool) {
	f := strings.SplitN(text, ".", 4)
	if len(f) != 4 || f[0] != markPrefix {
		return m, false
	}
	return mark{f[1], f[2], strings.NewReplacer("U", "_", "XU", "U", "XX", "X").Replace(f[3])}, true
}

// mark returns the mark of this agent.
func (e *env) mark() mark {
	m := mark{instance: e.instance, group: e.cfg.Group}
	if c, ok := e.cfg.Store.(interface{ ClusterID() []byte }); ok {
		m.cluster = hex.EncodeToString(c.ClusterID())
	}
	return m
}

// otherGroup explains to which other group a Redis with the given mark belongs, or
// returns "". If the store was lost, the group is in a new cluster, but its agents
// keep their instances, or a backup has their nodes.
func (e *env) otherGroup(v *failover.View, text string) string {
	own := e.mark()
	old, ok := parseMark(text)
	n, _ := v.Node(e.cfg.Name)
	where := "group " + old.group
	switch {
	case !ok:
		return ""
	case old.group != own.group:
	case old.cluster == own.cluster, old.instance == own.instance, n.Addr == e.cfg.Announce:
		return ""
	default:
		where += " of another doozer cluster"
	}
	return fmt.Sprintf("it belongs to %s; check the address. If that group no longer uses it, run 'redis-cli CONFIG SET %s \"\"' on this server", where, markSetting)
}

// claim marks Redis as managed by this agent, unless it belongs to another group. It
// reads and sets the mark in one packet. So if two agents start together, one of them
// sees the mark of the other, and restores it.
func (e *env) claim(ctx context.Context, v *failover.View) error {
	var old *redis.MapStringStringCmd
	_, err := e.redis.cl.Pipelined(ctx, func(p redis.Pipeliner) error {
		old = p.ConfigGet(ctx, markSetting)
		p.ConfigSet(ctx, markSetting, e.mark().String())
		return nil
	})
	text := old.Val()[markSetting]
	if why := e.otherGroup(v, text); why != "" {
		return errors.Join(errors.New(why), e.redis.set(ctx, markSetting, text))
	}
	return err
}
