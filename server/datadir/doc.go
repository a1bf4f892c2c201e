// Package datadir keeps the files that identify the data directory of a node.
// It is not meant for use outside doozer. The exception is Reopen.
//
//	LOCK           locked (flock) by the process that uses the directory
//	identity.json  the node that owns the directory; see Identity
//	peers.json     the incarnation of each peer at first contact; see Book
//	nodes.json     names and peer addresses of the other nodes; see Roster
//	join.json      the incarnation of a joining node, until it has an identity
//	past.json      the runs of this directory and of the peers; see Past
//	log/           the Raft log, package consensus/wal
//	state.db       the last checkpoint, package consensus/checkpoint
//
// # Identity
//
// A data directory has a random incarnation. Every node remembers, on its own disk
// and in /ctl, the incarnation that each peer had at first contact, and rejects a
// peer with another incarnation. Otherwise a node that lost its data, including its
// votes and the entries that it acknowledged, could return under its old id.
//
// A directory also counts its starts, which are called runs. Every node remembers
// the latest run of each peer, and rejects a directory without this run: an older
// copy, or a copy that another process uses too.
//
// Each file is replaced atomically, and synced before any message that depends on it
// is sent.
package datadir
