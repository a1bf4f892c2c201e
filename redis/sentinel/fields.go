package sentinel

import (
	"crypto/sha1"
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// field is a field of an instance in the replies of SENTINEL.
type field struct{ name, value string }

// fields appends the fields of one instance.
func (rb *replyBuffer) fields(list []field) {
	rb.pairs(len(list))
	for _, f := range list {
		rb.bulk(f.name)
		rb.bulk(f.value)
	}
}

// sentinelID returns an id of 40 digits in place of a Sentinel's run id. It stays
// the same after a restart.
func sentinelID(group, node string) string {
	sum := sha1.Sum([]byte("doozer sentinel " + group + "/" + node))
	return hex.EncodeToString(sum[:])
}

// down reports whether a Redis is unusable: it or its agent is down, or it has dropped writes.
func down(n failover.NodeView) bool {
	return !n.Alive || n.Stat.Role == failover.RoleDown || n.Stat.DroppedWrites != ""
}

// replicasOf returns the nodes except the master.
func replicasOf(v failover.View) (list []failover.NodeView) {
	node, _ := lastMaster(v)
	for _, n := range v.Nodes {
		if n.Addr != "" && n.Name != node {
			list = append(list, n)
		}
	}
	return list
}

func sentinelsOf(v failover.View, self string) (list []failover.NodeView) {
	for _, n := range v.Nodes {
		if n.Agent != "" && n.Name != self {
			list = append(list, n)
		}
	}
	return list
}

// instance returns the fields that all instances have. The times since the last
// pings are not in the store. They are reported as zero, since a fresh view implies
// recent contact.
func instance(name, addr, runID, flags string) []field {
	host, port := splitAddr(addr)
	return []field{
		{"name", name}, {"ip", host}, {"port", port}, {"runid", runID}, {"flags", flags},
		{"link-pending-commands", "0"}, {"link-refcount", "1"}, {"last-ping-sent", "0"},
		{"last-ok-ping-reply", "0"}, {"last-ping-reply", "0"},
	}
}

// downTime returns the fields with the time that an instance has been down. Like
// Sentinel, it includes each field only if the instance has the flag for it.
func downTime(n failover.NodeView, flags string) (list []field) {
	since := n.Beat
	if n.Alive {
		since = time.UnixMilli(n.Stat.At)
	}
	ms := int64(0)
	if !since.IsZero() && since.UnixMilli() > 0 {
		ms = max(time.Since(since).Milliseconds(), 0)
	}
	for _, f := range []struct{ flag, name string }{{"s_down", "s-down-time"}, {"o_down", "o-down-time"}} {
		if strings.Contains(flags, f.flag) {
			list = append(list, field{f.name, strconv.FormatInt(ms, 10)})
		}
	}
	return list
}

// masterDown reports whether the master gets the flag s_down, at which some clients stop
// using it. If only one other agent misses the master, that agent may be at fault, so the
// master's own port still leads clients there.
func (v groupView) masterDown() bool {
	m, _ := v.Master()
	if m.Name == v.self && m.Alive && m.Stat.Gate == "open" && v.Alive() <= 2 {
		return false
	}
	serving, _ := v.Serving()
	return !serving
}

func masterFields(own groupView) []field {
	v := own.View
	node, addr := lastMaster(v)
	n, _ := v.Node(node)
	flags := "master"
	if _, ok := master(v); !ok {
		flags = "s_down,o_down,master,failover_in_progress"
	} else if own.masterDown() {
		flags = "s_down,master"
	}
	ttl := strconv.FormatInt(v.Conf.TTLms, 10)
	return append(append(instance(v.Group, addr, n.Stat.RunID, flags), downTime(n, flags)...),
		field{"down-after-milliseconds", ttl}, field{"info-refresh", "0"},
		field{"role-reported", "master"}, field{"role-reported-time", "0"},
		field{"config-epoch", strconv.FormatInt(v.Epoch, 10)},
		field{"num-slaves", strconv.Itoa(len(replicasOf(v)))},
		field{"num-other-sentinels", strconv.Itoa(max(len(sentinelsOf(v, ""))-1, 0))},
		field{"quorum", strconv.Itoa(v.Conf.Nodes/2 + 1)},
		field{"failover-timeout", ttl}, field{"parallel-syncs", "1"})
}

func replicaFields(v failover.View, n failover.NodeView) []field {
	flags, link := "slave", "ok"
	if down(n) {
		flags = "s_down,slave"
	}
	if !n.Alive {
		flags += ",disconnected"
	}
	if n.Stat.Link != "up" {
		link = "err"
	}
	_, addr := lastMaster(v)
	host, port := splitAddr(addr)
	return append(append(instance(n.Addr, n.Addr, n.Stat.RunID, flags), downTime(n, flags)...),
		field{"down-after-milliseconds", strconv.FormatInt(v.Conf.TTLms, 10)}, field{"info-refresh", "0"},
		field{"role-reported", "slave"}, field{"role-reported-time", "0"},
		field{"master-link-down-time", "0"}, field{"master-link-status", link},
		field{"master-host", host}, field{"master-port", port},
		field{"slave-priority", strconv.Itoa(n.Priority)},
		field{"slave-repl-offset", strconv.FormatInt(n.Stat.Offset, 10)},
		field{"replica-announced", "1"})
}

func sentinelFields(v failover.View, n failover.NodeView) []field {
	flags := "sentinel"
	if !n.Alive {
		flags = "s_down,sentinel,disconnected"
	}
	id := sentinelID(v.Group, n.Name)
	return append(append(instance(id, n.Agent, id, flags), downTime(n, flags)...),
		field{"down-after-milliseconds", strconv.FormatInt(v.Conf.TTLms, 10)},
		field{"last-hello-message", "0"}, field{"voted-leader", "?"}, field{"voted-leader-epoch", "0"})
}
