// Package cluster has the verbs about nodes. They are status, cluster, key, whoami,
// check and version.
package cluster
