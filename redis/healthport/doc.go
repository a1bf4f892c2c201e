// Package healthport (internal to doozer) is the HTTP port of an agent, which reports the
// state of its Redis to load balancers and Prometheus.
//
//	srv := healthport.NewServer(healthport.Config{Groups: []healthport.Group{{Source: agent, Self: "n1"}}})
//	go srv.Serve(lis)
//
//	/primary            200: this Redis is the master and accepts writes
//	/replica            200: this Redis is a replica whose link to its master is up, and it
//	                    has dropped no writes
//	/replica?lag=LIMIT  200: and it is no further behind than LIMIT, in bytes (1000,
//	                    10kB, 5MB, 1GB) or as a time (500ms, 2s)
//	/read?lag=LIMIT     200: this Redis is the master, or /replica?lag=LIMIT is 200
//	/health             200: Redis is up and accepts its agent's password, and the agent
//	                    has a session, a fresh view and disks that respond
//	/metrics            metrics for Prometheus
//
// If one port serves several groups (Config.Groups), all paths except /metrics need
// the name of the group: /primary?group=NAME. /metrics covers all groups.
//
// The same paths return 503 if their condition is false, and 400 if LIMIT or the
// group is invalid. GET, HEAD and OPTIONS work the same, because HAProxy's httpchk
// uses OPTIONS. The body is an Answer in JSON, with the reason as text. Responses
// must not be cached.
//
// While the view is stale, they always return 503. Another Redis may be the master
// by then, and a replica may have no master. With failsafe, the view stays fresh without
// the store while the agents reach each other.
//
// # Lag
//
// The lag in bytes is the difference between the offsets of the master and the
// replica. The lag in time is zero for a replica that has all of the master's data.
// Otherwise it is the time since the replica last heard from its master, with a
// resolution of one second. If the agent can't reach the master, it doesn't know
// whether the replica has all data. A master without writes sends something only
// every repl-ping-replica-period, by default ten seconds, so the lag can then grow
// to that time. If the agent has measured that the replica has lacked data for
// longer, that time counts.
//
// Group.Lag returns the current lag. Without it the files stat/N are used. While
// there are writes, agents update them every few seconds, so the lag is then
// suitable for people, but not for load balancing.
package healthport
