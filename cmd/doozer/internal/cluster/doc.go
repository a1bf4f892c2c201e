// Package cluster has the verbs about nodes. They are status, cluster, key, whoami,
// check and version.
//
// health.go derives the health of a cluster from the responses of its nodes.
// clusters.go separates the nodes of several clusters.
package cluster
