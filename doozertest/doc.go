// Package doozertest runs doozer clusters for tests, as net/http/httptest runs web
// servers. The nodes are real: they hold elections, and keep their data in temporary
// directories. All of them run in the test's process.
//
//	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
//		db := c.Client()
//		c.Leader().Crash()
//		if _, err := db.Set(t.Context(), "/a", nil); err != nil {
//			t.Fatal(err)
//		}
//	})
//
// A test that needs only a store is faster with package client/fakestore.
//
// # Simulated or real time
//
// [Run] puts the test into a [testing/synctest] bubble, with a network in memory. Time
// advances only while all goroutines wait. So an election or the TTL of a session
// takes no real time, and a busy machine causes no timeouts. The clock starts in the
// year 2000. Goroutines still run in any order.
//
// Code in a bubble must not wait for a real socket or for another process, because the
// clock would stop. It reaches the nodes with [Cluster.Client], [Cluster.HTTPClient] or
// [Cluster.Dial]. It must stop its goroutines before the test ends.
//
// [Start] uses real time, and TCP on a loopback address. Use it if other processes or
// servers take part. They find the cluster at [Cluster.URI].
//
// # Faults
//
//	fault                 the others see                      undone by
//	Node.Stop             an orderly shutdown                 Node.Restart
//	Node.Crash            closed and refused connections      Node.Restart
//	Node.Freeze           silence, also the clients           Cluster.Heal
//	Node.Isolate          silence, except the clients         Cluster.Heal
//	Node.SlowDisk         late votes and acknowledgements     Cluster.Heal
//	Node.HangDisk         only responses to heartbeats        Cluster.Heal
//	Cluster.Cut           silence between two nodes           Cluster.Heal
//	Cluster.BlackHole     only small messages between two     Cluster.Heal
//	Cluster.CutClients    silence between clients and nodes   Cluster.Heal
//	Cluster.Slow          a slow link between two nodes       Cluster.Heal
//	Cluster.SlowClients   a slow link to the clients          Cluster.Heal
//
// Silence delays bytes, and loses none. A connection that neither end has given up
// continues after Heal.
//
// This gives the clients 1 Mbit/s, and round trips of 100 ms:
//
//	c.SlowClients(doozertest.Link{Delay: 50 * time.Millisecond, BitsPerSecond: 1e6})
//
// As with TCP, a write returns when its bytes are in a buffer of some hundred KiB, and
// later bytes of the same connection wait behind them.
//
// # Errors and cleanup
//
// Methods that can fail call Fatal, so call them from the test's goroutine. Those that
// wait give up after two minutes. When the test ends, the clients are closed and the
// nodes are stopped. If it has failed, it shows the logs of the nodes.
package doozertest
