// Package datadir (internal to doozer) keeps the files that identify the data directory of a
// node.
//
//	LOCK           locked (flock) by the process that uses the directory
//	identity.json  the node that owns the directory; see Identity
//	peers.json     the incarnation of each peer at first contact; see PeerIncarnations
//	nodes.json     names and peer addresses of the other nodes; see Roster
//	join.json      the incarnation of a joining node, until it has an identity
//	past.json      the runs of this directory and of the peers; see RunTracker
//	spare.json     a copy of the identity, and the peers' client addresses; see RejoinInfo
//	rejoin/        the files of the next node, during a rejoin
//	damaged-*/     the files of an earlier node, after a rejoin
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
// is sent. It ends with a checksum; see checksumLine.
//
// # Rejoin
//
// A node with damaged files may have forgotten votes and entries, so it is replaced by a
// successor with a new id and incarnation. The successor joins in rejoin/, while the old
// files stay in place. The rejoin commits when rejoin/ has an identity. Each start then calls
// FinishRejoin first, which exchanges the files. They never leave the data directory, because
// that may be a mount point, or have a parent that the node can't write.
package datadir
