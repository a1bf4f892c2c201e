// Package failover finds the master of a group of Redis servers, and operates such groups.
//
//	f, err := failover.Follow(ctx, c, "orders")
//	defer f.Close()
//	v, err := f.Wait(ctx, func(v failover.View) bool { ok, _ := v.Serving(); return ok })
//	fmt.Println(v.Register.Addr)
//
// A [Follower] keeps a [View] of the group up to date. Package redisdial connects go-redis to its
// master. [Init], [SetConf], [Ask] and [Remove] are for operators. Most other names describe the
// group's files.
//
// Each group has one master that all clients agree on, and replicas that can take over when the
// master fails. Two masters can accept writes at the same time only if the old one's agent fails
// while its host is cut off, for at most Conf.GraceLagS plus two seconds. Conf.Strict prevents that.
//
// # How it works
//
// An agent runs beside each Redis ('doozer redis agent'). In this package, a node is one such Redis
// with its agent, not a node of the store. The agents share all their state in the files of the
// group. The most important file is the register, which names the master:
//
//	/redis/G/conf       Conf: the operator's settings
//	/redis/G/master     Register: the master, or the state of its election
//	/redis/G/node/N     Node: addresses of Redis N and its agent; written at its start
//	/redis/G/stat/N     Stat: state of Redis N; written on changes, and regularly during writes
//	/redis/G/held/N     Position: the floor, which the next master must have reached
//	/redis/G/spare/N    padding, which agent N shrinks to make room in a full store
//	/redis/G/bid/E/N    Bid: data of Redis N in the election that began at rev E
//	/redis/G/cmd        Cmd: a command from an operator
//	/redis/G/hist/E     Hist: the failover that began at rev E, and what it lost
//	/redis-secret/G     key that signs the promises between agents of a failsafe group
//
// The rev of the register is the epoch of the group. Every step of a failover is
// one compare-and-set of the register. So any agent can continue a failover that
// another agent began, and no agent can act on an outdated state:
//
//	electing    there is no master. Every agent freezes its Redis and bids with
//	            the data that it has; the best bid wins
//	promoting   the node is becoming the master and does not accept writes yet
//	running     the node is the master
//	switching   the node is the master until it has handed over to another node
//
// While the session of a running master's agent is alive, only that agent may
// replace the master in the register. After the session ends, any agent may. The
// master's Redis accepts writes only while its agent acknowledges the replication
// stream on extra connections, called the gate. The agent acknowledges only while
// its session is valid. So Redis itself stops accepting writes when the agent dies,
// hangs, or loses its connection.
//
// Data is compared by positions in Redis's replication stream. A history is the stream of one
// replication ID, and an offset counts its bytes. A promotion begins a new history.
//
// The folder redis has the agent, and redis/DESIGN.md the limits of these guarantees.
package failover
