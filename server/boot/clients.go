package boot

import (
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// clientsWarning returns a warning if this node leads and the table of clients is
// nearly full. Otherwise it returns "".
func (m *member) clientsWarning() (what string) {
	if m.consensus.Leader() == m.id.ID {
		m.machine.View(func(st *store.Store) { what = ctl.ClientsWarning(st.Clients(), st.Config().MaxClients) })
	}
	return what
}

// clientsLimit returns the limit of the table of clients, for a metric.
func (m *member) clientsLimit() float64 { return float64(m.settings().MaxClients) }
