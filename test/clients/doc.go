// Package clients (internal to doozer) tests clients in all languages against real doozerd
// processes. It runs the code of the documentation, and one set of scenarios that every client
// must pass:
//
//	export DOOZER_TEST_TIER=2
//	go test ./test/clients -run TestScenarios                    all clients; see usualGroups
//	go test ./test/clients -run TestScenarios -client js         one client
//	go test ./test/clients -run TestScenarios/locks/order -v     one scenario, with its log
//
// To add a client, write a driver for it and add a row to drivers_test.go. godriver is
// an example. To add a scenario, edit or create a file in scenarios.
//
// # Drivers
//
// A driver is a program that makes the calls of one client. It reads a JSON request
// from each line of stdin, and writes each response to a line of stdout. Requests run
// concurrently, so responses can have any order. stderr goes to the test's log.
//
//	{"id":1,"do":"open","nodes":["http://127.0.0.1:4101"],...}  {"id":1}
//	{"id":2,"do":"set","path":"/n","value":"MQ==","if_rev":0}   {"id":2,"rev":7}
//	{"id":3,"do":"lock","name":"x"}                             {"id":3,"token":9}
//	{"id":4,"do":"lock-set","of":3,"path":"/n","value":"Mg=="}  {"id":4,"error":"LockLost"}
//
// The values of files are always base64. "of" is the id of the request that created a
// lock, a registration or a watch. Fields in brackets are optional.
//
//	do        request                           response
//	open      nodes, ttl_ms, timeout_ms,        creates the client. nodes are URLs. If there are
//	          [key], [token, ca]                none, the key file has them. ca is a PEM file.
//	                                            ttl_ms is for sessions, timeout_ms for each call
//	get       path                              value, rev; NotFound for a missing file
//	set       path, value, [if_rev]             rev. An if_rev of 0 only creates
//	delete    path, [if_rev]                    rev
//	update    path                              adds 1 to the decimal number in the file, or to 0
//	txn       [set: {path: value}],             rev. A rev of 0 requires a missing file
//	          [delete: [path]],
//	          [unchanged: {path: rev}]
//	watch     glob, [wait_ms]                   creates an iterator
//	next      of                                files: {path: value}, changed: [path]; its next
//	                                            element. The first has all files as changed. Timeout
//	                                            after wait_ms
//	stop-watch      of                          a pending next fails with Cancelled
//	follow    glob, [fail]                      when the first files have arrived. With fail, the
//	                                            callback for changes fails each time
//	follow-service  name                        like follow, for the instances of a service
//	follow-leader   name                        like follow, for the leader of an election
//	view      of                                what the client has now: files; instances:
//	                                            ["addr;key=value"]; or leader and its token
//	lock      name, [mode: read or write],      token, when the lock is held; Busy after wait_ms
//	          [limit], [wait_ms]
//	lead      name, addr                        token, when the client leads and publishes addr
//	join      name, addr, [meta]                when the instance is registered
//	members   name                              members: [addr]
//	held      of                                held: true or false, without a request to a node
//	lock-set  of, path, value                   rev
//	release   of                                unlocks, resigns or leaves; LockLost if it was lost
//	cancel    of                                a pending lock or lead fails with Cancelled
//	block     for_ms                            computes without yielding to the event loop
//	fork                                        a forked child responds from now on
//	end-child                                   the child exits, and the parent responds again
//	close                                       closes the client
//
// A failed request has the fields error and message. error is the class: NotFound,
// Conflict, Denied, Unavailable, UnknownOutcome, LockLost, Busy, Cancelled, Timeout, or
// Error for all other errors of doozer. A Conflict also has path and rev.
//
// At the end of stdin and on SIGINT, the driver exits as a careful program in its
// language does. Its locks and queue positions must be released then.
//
// A client that uses gRPC ignores nodes. It opens uri, and dials routes[address] instead
// of each address that routes has.
//
// # Scenarios
//
// A scenario begins with "== title". Each further line is a step, or a comment after #:
//
//	== a paused holder loses the lock
//	a open ttl=2s
//	a lock x
//	b lock x &
//	a pause
//	b await x
//	a resume
//	a held x ~> held=false
//	a lock-set x /n 1 -> LockLost
//
// A step has a subject, a verb and arguments. Any subject that is not listed below is a
// process of the driver. Its first request starts it and, unless it is open, opens its
// client with a TTL and a timeout that no scenario reaches.
//
// The table "positional" in scenario_test.go names the leading arguments of a verb. All
// others are NAME=VALUE. A value can be a quoted Go string, and "x"*1000 repeats one.
// Numbers, true and false become JSON values. ttl=2s becomes "ttl_ms":2000, and so on for
// all durations. Unknown verbs are sent too, so a verb of one driver needs no change to
// the runner. Later steps refer to a request by its first argument, or by as=LABEL.
//
// A step must succeed, unless it ends in one of these:
//
//	-> Class        it must fail with this class. A|B allows both
//	-> NAME=VALUE   the response must have these fields. Lists and maps are sorted and
//	                separated by commas. rev=$r stores the field for later steps
//	~> ...          like ->, but the step is repeated until the response matches
//	&               don't wait for the response
//
// times=N repeats a step. burst=N sends N copies of a request at once, and replaces @ in
// their arguments and labels by their number. With within=10s, a step must end in that time.
//
// The runner gives the paths and names of each run a prefix, so that scenarios can share
// a cluster. It also checks that the tokens of a mutex rise.
//
// These lines come before the steps:
//
//	needs FEATURE...  run only with drivers that have these features
//	cluster OPTION... start a separate cluster: nodes=N, history=N, keys, loopback, links, grows
//	once              run once, and not for each driver
//
// The runner performs these verbs of a process itself:
//
//	is DRIVER             use this driver, and not the driver under test
//	await LABEL           wait for the response to a request with &
//	pending LABEL         the request has no response yet
//	pause, resume, kill   send SIGSTOP, SIGCONT, SIGKILL
//	interrupt, exit       send SIGINT; close stdin. Both wait until the process exits
//	cut, cut-replies      stop the traffic to all nodes, or to node=N
//	refuse                reset connections and refuse new ones
//	slow by=3s            delay the responses. The runner does not multiply this duration
//	reset, heal           reset connections; undo cut, refuse and slow
//	forget [resets=true]  silence the open connections for good, or reset each at its next use
//
// The following need the feature http. PREFIX selects the next request, or the next
// count=N requests, that begin with it, such as "PUT /v1/files":
//
//	lose-request PREFIX   close the connection before the node receives the request
//	lose-reply PREFIX     close the connection after the node has responded
//	bad-gateway PREFIX    replace the node's response by the 502 of a proxy
//	delay PREFIX          like lose-request, but keep the request for deliver
//	deliver               send the kept requests to their nodes
//	expire                make the nodes reject all client ids that were used so far
//	link                  returns faults, the number that are still to happen, and
//	                      discovered, which is true after a list of all nodes was sent.
//	                      After "nodes grow", that works without the feature too
//
// The subjects node1 to node3 and leader have the verbs kill, pause and isolate, and
// "nodes recover" undoes them. They need a separate cluster. isolate cuts a node off from
// the other nodes, and needs the option links. "nodes grow" adds a node, and needs the option
// grows. remove takes a node out of the cluster for good. store_test.go has the verbs of the
// subject store, which reads and changes the store directly, and contend_test.go has those of
// everyone.
//
// Scenarios wait for states, never for time. A short TTL or timeout can pass at any
// moment on a busy machine, so no step may rely on it to last. If the store is slow, the
// runner multiplies all durations of a scenario by the same factor.
package clients
