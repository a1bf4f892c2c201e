package limits

// rows has the limits in the order of the manual. A row without a function is a limit of
// operators, which no request of a client can reach.
var rows = []struct {
	what string
	use  func(*node)
}{
	{"value", largeValues},
	{"path", longPaths},
	{"glob", slowGlobs},
	{"message of a change", longMessages},
	{"transaction", largeTransactions},
	{"all files", fullStore},
	{"history", fullHistory},
	{"time of a call", longCalls},
	{"access rule", nil},
	{"voters", nil},
	{"standbys", nil},
	{"writing clients", manyClients},
	{"watches; calls that wait for a rev", manyWatches},
	{"pending writes", pendingWrites},
	{"memory of requests", largeRequests},
	{"memory of unread responses", unreadResponses},
	{"gRPC calls", manyCalls},
	{"backups in progress", manyBackups},
	{"HTTP requests", webRequests},
	{"HTTP watches and lock waits", webWaits},
	{"client connections", clientConnections},
	{"web connections; etcd connections", otherConnections},
	{"directories above the files of a write", manyDirectories},
	{"entries that a write's conditions on prefixes cover", prefixConditions},
}
