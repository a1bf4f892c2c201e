// Package redisdial makes a go-redis client follow the master of a group. Every new
// connection goes to the Redis in the register. When the register names another
// Redis, the connections to the old master are dropped at once.
//
//	group, err := failover.Follow(ctx, store, "orders")
//	rdb := redis.NewClient(redisdial.Options(group, &redis.Options{Password: secret}))
//
// A program continues after a failover without additional code, Sentinel or a
// proxy. While there is no master, the dialer waits for the next one, and go-redis
// retries the command on the new connection. A dial returns [ErrNoMaster] with the
// reason if there is no master in time.
//
// # Comparison with go-redis's Sentinel client
//
// When go-redis takes a connection from its pool, it checks whether the socket is
// closed and dials if so. Its Sentinel client closes pooled connections to any
// other address when +switch-master arrives. It asks the Sentinels at each dial,
// and fails if none knows a master. After as many failed dials as the pool has
// connections, go-redis returns errors without dialing, and tries to connect only
// once a second.
//
// This package closes the sockets instead, so connections in use close too. A call
// that is waiting for a master that hangs returns when the register changes, not
// after its timeout. And a dial waits for a master for up to DialTimeout, so a
// failover does not cause these failed dials.
//
// # Retried commands
//
// If a connection is dropped before the reply, the outcome of the command is
// unknown. go-redis retries it, as it does after any closed connection (MaxRetries,
// 3 times by default), so an INCR may count twice. Set MaxRetries to -1 to get an
// error that wraps io.EOF instead.
//
// # Stale views
//
// While the store can't be reached, there may be another master. Existing
// connections stay open, because an old master rejects their writes once its gate
// has closed. New connections wait until the view is fresh.
package redisdial
