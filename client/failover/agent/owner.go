package agent

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
)

// A Redis belongs to one group. Two groups that share a server by mistake would
// have the same master, and one of them would lose its data. Before a node joins a
// group, its agent therefore checks two things:
//
//   - The nodes of the other groups in the store. This also protects a server whose
//     agent is not running, until the node is removed from its group.
//   - A mark in Redis. It also protects servers whose group is in another store, or
//     in files that this agent may not read, until Redis restarts.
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

// String returns the mark as a host name, since Redis accepts nothing else.
func (m mark) String() string {
	return strings.Join([]string{markPrefix, m.cluster, m.instance, strings.ReplaceAll(m.group, "_", "U")}, ".")
}

// parseMark returns false if text is not a mark.
func parseMark(text string) (m mark, ok bool) {
	f := strings.SplitN(text, ".", 4)
	if len(f) != 4 || f[0] != markPrefix {
		return m, false
	}
	return mark{f[1], f[2], strings.ReplaceAll(f[3], "U", "_")}, true
}

// excludes reports whether the agent with mark m must not manage a Redis that has
// the mark old. If the store was lost, the group is in a new cluster, but its
// agents keep their instances.
func (m mark) excludes(old mark) bool {
	return old.group != m.group || old.cluster != m.cluster && old.instance != m.instance
}

// ownership ensures that a Redis belongs to only one group. Only the loop uses it.
type ownership struct {
	*env
	state *state
}

func (o *ownership) mark() mark {
	m := mark{instance: o.instance, group: o.cfg.Group}
	if c, ok := o.cfg.Store.(interface{ ClusterID() []byte }); ok {
		m.cluster = hex.EncodeToString(c.ClusterID())
	}
	return m
}

// setMark marks Redis as managed by this agent.
func (o *ownership) setMark(ctx context.Context) error {
	return o.redis.set(ctx, markSetting, o.mark().String())
}

// otherOwner is the beginning of every result of other.
const otherOwner = "it belongs to "

// other explains which other group uses the Redis, or returns "". It checks only
// nodes that are new to the group or have a new address.
func (o *ownership) other(ctx context.Context, v *failover.View) (string, error) {
	if n, ok := v.Node(o.cfg.Name); ok && n.Addr == o.cfg.Announce {
		return "", nil
	}
	if text, err := o.redis.get(ctx, markSetting); err == nil {
		if old, ok := parseMark(text); ok && o.mark().excludes(old) {
			where := "group " + old.group
			if old.group == o.cfg.Group {
				where += " of another doozer cluster"
			}
			return fmt.Sprintf("%s%s; check the address. If that group no longer uses it, run 'redis-cli CONFIG SET %s \"\"' on this server", otherOwner, where, markSetting), nil
		}
	}
	other, err := o.otherNode(ctx)
	if other == nil || err != nil {
		return "", err
	}
	return other.conflict(), nil
}

// confirm is called after this node was registered at rev. It removes the node
// again and returns ErrTaken if an agent of another group registered the same
// server at the same time and was faster.
func (o *ownership) confirm(ctx context.Context, rev int64) error {
	other, err := o.otherNode(ctx)
	if err != nil {
		o.log.Warn("can't find out whether Redis belongs to another group", "err", err)
		return nil
	}
	if other == nil || other.Rev > rev {
		return nil
	}
	path := o.paths.Node(o.cfg.Name)
	if _, err := o.txn(ctx, client.Txn{If: []client.Cond{client.Unchanged(path, rev)}, Do: []client.Op{client.DelOp(path)}}); err != nil {
		o.log.Warn("removing the node failed", "err", err)
	}
	return fmt.Errorf("%w: %s", ErrTaken, other.conflict())
}

// foreignNode is a node of another group.
type foreignNode struct {
	failover.Node
	group string
}

func (n *foreignNode) conflict() string {
	return fmt.Sprintf("%sgroup %s, as node %s; check the address. If that group no longer uses it, run 'doozer redis remove --group %s %s'",
		otherOwner, n.group, n.Name, n.group, n.Name)
}

// otherNode returns the node of another group that has this Redis, or nil. It
// returns nil if the agent may not read the files of other groups.
func (o *ownership) otherNode(ctx context.Context) (*foreignNode, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	for f, err := range o.cfg.Store.Walk(ctx, failover.NodesGlob) {
		switch {
		case errors.Is(err, client.ErrDenied):
			return nil, nil
		case err != nil:
			return nil, err
		}
		group, n, err := failover.ParseNode(f)
		if err == nil && group != o.cfg.Group && o.isSameServer(&n) {
			return &foreignNode{n, group}, nil
		}
	}
	return nil, nil
}

// isSameServer reports whether a node has the Redis of this agent. On different
// hosts, a loopback address belongs to different servers.
func (o *ownership) isSameServer(n *failover.Node) bool {
	if n.RunID != "" && n.RunID == o.state.own.RunID {
		return true
	}
	return n.Addr == o.cfg.Announce && (!isLoopback(n.Addr) || n.Host == hostname())
}
