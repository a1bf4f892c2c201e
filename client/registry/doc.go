// Package registry lets clients find the instances of a service.
//
//	m, err := registry.Join(ctx, s, "web", registry.Instance{Addr: "10.0.0.7:8080"})
//	defer m.Leave(context.WithoutCancel(ctx)) // also after a signal has cancelled ctx
//
//	for set, err := range registry.Watch(ctx, c, "web") {
//		use(set) // all instances, sorted by address
//	}
//
// c is a *client.Client from client.Open, and s a session from session.Open(ctx, c).
// A program needs one of each.
//
// An instance is a file, /service/<name>/<session>-<n>, that contains
// {"v":1,"addr":..,"meta":..}. It exists as long as the session of the program that
// joined (see package session). If the session is lost, for example during an
// outage, the program joins again automatically.
//
// For services that don't use doozer, you can create files by hand, with names of
// another form. These files remain until you delete them.
//
// Package grpcresolver lets clients of grpc-go dial doozer:///web.
//
// # Failures
//
// An instance is removed at once when its program calls Leave or closes the
// session. Otherwise it is removed when its session has expired. The oldest
// instance watches the sessions of all others. All others, and every Watch, watch
// the session of the oldest. So a single surviving instance or Watch is enough to
// detect dead instances.
//
// If many sessions expire together, a broken network is more likely than many
// broken programs. Therefore expired sessions cause the removal of at most a third
// of the instances per minute, but at least of one. The others remain listed in the
// meantime, so clients should try another instance if one does not respond.
//
// # Access rights
//
// In a secured cluster, programs need these flags of 'doozer access add':
//
//	--write '/service/NAME/*' --session              Join
//	--read '/service/NAME/*' --read '/session/*'     Watch
//
// With only the right to read, Watch leaves dead instances to the other instances.
//
// # Costs
//
// Joining costs one write, in addition to the heartbeats of the session. Each
// Watch uses one watch, and reads one session file six times per TTL. So do the members
// of one session together. The oldest member reads the session files of all others.
package registry
