// Package sentinel (internal to doozer) is the Sentinel port of an agent, at which unmodified
// clients of Redis Sentinel find the master of a group.
//
// The server speaks the part of the Sentinel protocol that clients use, and answers from
// a failover.ViewSource. The name of the master is the name of the group.
//
//	srv, err := sentinel.New(sentinel.Config{Groups: []sentinel.Group{{Source: agent, Self: "n1"}}})
//	go srv.Serve(lis)
//
// One server can answer for several groups, as a Sentinel does for
// several masters. For TLS, use a TLS listener.
//
// Client is a minimal client of such ports.
//
// # Commands
//
// SENTINEL FAILOVER, for which a Group needs a Switcher, changes the master; all other
// commands only read. The events are +switch-master, +odown and -odown, +sdown and
// -sdown, and +slave. The server speaks RESP2, and RESP3 after HELLO 3. It closes a
// connection whose input is not valid RESP.
//
// During an election or a switch, a request for the master waits until the new one
// accepts writes, for up to Config.MasterWait. Clients that lost their connection ask at
// this time. An earlier reply would send them to a server that rejects writes, and
// some workers exit at that error.
//
// # Stale views
//
// A view is stale if the store has not responded for the TTL of a session. There
// may be another master by then, so the server must not direct a client to any
// Redis. It closes a connection at the next request, and also closes the
// connections of subscribers. HELLO fails with an error. Clients treat this like a
// dead Sentinel and try the next one. A null reply would not do: Lettuce, Redisson
// and Predis stop searching when they get one.
//
// With several groups, this applies to requests about a group whose view is stale.
// When a group becomes stale, all existing connections are closed once, since the
// server can't know which group a subscriber is interested in.
//
// If an election takes longer than Config.MasterWait, the server returns the last master,
// as Sentinel does. In the replies to master and masters, that master has the flags
// s_down, o_down and failover_in_progress. A master that clients can't write to has
// s_down, and CKQUORUM fails while no other server could take over.
//
// # Tested clients
//
// go-redis 9.24, redis-cli 7.0, ioredis 6.2 and node-redis 6.4 are tested with real
// servers. With ioredis, leave failoverDetector off, which is the
// default. Otherwise the client stops for good if a +switch-master arrives while it
// is searching for the master. The same happens with Redis Sentinel.
// reconnectOnError with READONLY works as intended.
package sentinel
