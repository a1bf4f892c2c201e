package policy

import (
	"maps"
	"net"
	"slices"

	"github.com/doozer-store/doozer/client/failover"
)

// This file decides how Redis must count its replicas, so that only the gate keeps a master
// writable. A list of replicas has the host:port of each replica, as the master reports it.
// It omits the connections of the gate.

// UnknownHost stands for the host of a replica if only its port is known.
const UnknownHost = "?"

// GateSize returns the number of connections that the gate of a master with these replicas
// needs. It is also the master's min-replicas-to-write. So real replicas alone never permit a
// write, even if the absent servers of the group return.
func GateSize(v *failover.View, replicas []string) int {
	return max(v.Conf.Gate(), len(v.Nodes)+len(OutsideReplicas(v, replicas)), len(replicas)+1)
}

// OutsideReplicas returns those replicas of the master that are not servers of the group.
//
// The master may see a server under another host than it announces, as with host names. Such a
// server is recognized by its port. If more replicas have that port than the group explains,
// their host is UnknownHost.
func OutsideReplicas(v *failover.View, replicas []string) (outside []string) {
	unknown := make(map[string][]string) // by port
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(replicas))) {
		if !slices.ContainsFunc(v.Nodes, func(n failover.NodeView) bool { return n.Addr == addr }) {
			unknown[portOf(addr)] = append(unknown[portOf(addr)], addr)
		}
	}
	absent := make(map[string]int) // by port
	for _, n := range v.Nodes {
		if n.Name != v.Register.Node && !slices.Contains(replicas, n.Addr) {
			absent[portOf(n.Addr)]++
		}
	}
	for _, port := range slices.Sorted(maps.Keys(unknown)) {
		if absent[port] == 0 {
			outside = append(outside, unknown[port]...)
			continue
		}
		for range len(unknown[port]) - absent[port] {
			outside = append(outside, net.JoinHostPort(UnknownHost, port))
		}
	}
	return outside
}

// AnyInGroup reports whether a server of the group must be among some of the master's replicas. all
// has all of them.
//
// It is stricter than OutsideReplicas: a server is recognized by its port only while its agent
// reports a link, and only if the outside replicas with that port are too few to explain some.
func AnyInGroup(v *failover.View, some, all []string) bool {
	linked := *v
	linked.Nodes = slices.DeleteFunc(slices.Clone(v.Nodes), func(n failover.NodeView) bool {
		return !slices.Contains(all, n.Addr) && (!n.Alive || n.Stat.Link != "up")
	})
	outside := OutsideReplicas(&linked, all)
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(some))) {
		if slices.ContainsFunc(v.Nodes, func(n failover.NodeView) bool { return n.Addr == addr }) {
			return true
		}
		unknown := net.JoinHostPort(UnknownHost, portOf(addr))
		i := slices.IndexFunc(outside, func(other string) bool { return other == addr || other == unknown })
		if i < 0 {
			return true
		}
		outside = slices.Delete(outside, i, i+1)
	}
	return false
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr) // an invalid address has none
	return port
}
