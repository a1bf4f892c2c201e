// Package redis has the verbs for groups of Redis servers. Each verb has its own
// file. The verb agent runs next to a server, as long as the server does. The other
// verbs communicate with the agents through the store. Only if the store can't answer
// does status ask the agents directly (outage.go).
//
// The goroutines of an agent stop before its verb returns.
package redis
