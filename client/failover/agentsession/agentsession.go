// Package agentsession (internal to doozer) recognizes the sessions of agents.
//
// Whoever may write a group's files can name any session in them, and an agent's key may
// allow it to delete that session. So only the session's own file says whose it is.
package agentsession

import (
	"context"
	"fmt"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// Who returns the description in the sessions of a node's agent. All releases use the same.
func Who(group, node string) string { return livestate.AgentPrefix + group + "/" + node }

// Only returns a store whose Get finds only the sessions of a node's agent. A caller that
// deletes a session at the rev that it has read there can end no other.
func Only(st liveness.Store, group, node string) liveness.Store {
	return agentSessionStore{st, Who(group, node)}
}

type agentSessionStore struct {
	liveness.Store
	who string
}

func (s agentSessionStore) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	f, err := s.Store.Get(ctx, path, opts...)
	if err != nil {
		return f, err
	}
	if r, err := liveness.ParseRecord(f.Value); err != nil || r.Who != s.who {
		return client.File{}, fmt.Errorf("%s is no session of %s: %w", path, s.who, client.ErrNotExist)
	}
	return f, nil
}
