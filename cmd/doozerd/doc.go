// Command doozerd runs a node of a doozer cluster.
//
//	doozerd --node a.node --data-dir /var/lib/doozer
//	doozerd demo
//
// Every flag can also be set by an environment variable, for example --data-dir by
// DOOZERD_DATA_DIR. The command line takes precedence.
//
// SIGTERM and SIGINT shut the node down: it transfers leadership and completes
// pending requests. A second signal stops it at once. If the program has a
// terminal, SIGHUP also shuts the node down. Otherwise, SIGHUP makes the node read
// its keys again and reopen its audit file.
//
// Exit status: 0 after a requested stop, 3 if the node was removed from its
// cluster, and 2 after any other error, with one line on standard error that names
// the reason.
package main
