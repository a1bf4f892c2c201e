package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// BrokenLinks reports for each peer, by name, whether this node lacks a working direct
// connection to it.
func (m *Member) BrokenLinks() map[string]bool {
	broken := map[string]bool{}
	for id := range m.roster.Peers() {
		via, ok := m.transport.Route(id)
		name := m.roster.Name(id) // a node shares it with the one that it replaces
		broken[name] = broken[name] || !ok || len(via) > 0
	}
	return broken
}

// Relayed reports whether this node reaches a peer only through other nodes.
func (m *Member) Relayed(id uint64) bool {
	via, _ := m.transport.Route(id)
	return len(via) > 0
}

// LinkWarning names the peers that this node reaches only through other nodes, or
// returns "".
func (m *Member) LinkWarning() string {
	var broken []string
	peers := m.roster.Peers()
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		via, _ := m.transport.Route(id)
		if len(via) == 0 {
			continue
		}
		var relays []string
		for _, relay := range via {
			relays = append(relays, m.roster.Name(relay))
		}
		broken = append(broken, fmt.Sprintf("the link from %s to %s at %s is broken (relayed by %s)",
			m.id.Name, m.roster.Name(id), peers[id], strings.Join(relays, ", ")))
	}
	if len(broken) == 0 {
		return ""
	}
	return strings.Join(broken, ", ") + ": check the address, the network and the firewalls"
}
