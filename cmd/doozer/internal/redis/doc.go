// Package redis has the verbs for groups of Redis servers. The verb agent runs next to a
// server, as long as the server does. The other verbs communicate with the agents through
// the store. Only if the store can't respond does status ask the agents directly.
package redis
