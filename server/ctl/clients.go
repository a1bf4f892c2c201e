package ctl

import (
	"fmt"

	"github.com/doozer-store/doozer/store"
)

// MaxClients returns the limit that the table of clients should have: the value in
// store.MaxClientsFile, or the default. It depends only on the state, so all leaders
// choose the same.
func MaxClients(st *store.Store) int {
	if e, err := st.Get(store.MaxClientsFile, 0); err == nil {
		if n, err := store.ParseMaxClients(string(e.Value())); err == nil {
			return n
		}
	}
	return store.DefaultMaxClients
}

// ClientsWarning returns a warning if the table of clients is nearly full, and ""
// otherwise.
func ClientsWarning(clients, limit int) string {
	if 100*clients < fullPercent*limit {
		return ""
	}
	return fmt.Sprintf("the table of writing clients has %d of at most %d entries: raise the limit in %s; when it is full, clients must register again before they write",
		clients, limit, store.MaxClientsFile)
}
