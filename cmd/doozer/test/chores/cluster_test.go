package chores

import (
	"path/filepath"
	"slices"
)

// The routines of docs/cluster.md and docs/upgrading.md.

func upgrade(s *site) {
	version := s.newName()
	for _, n := range s.nodes {
		s.stop(n)
		n.flags.Version = version
		s.start(n)
		s.doozer("cluster ready --wait 5m")
	}
}

func restartTogether(s *site) {
	s.kill(s.nodes...)
	s.startAll()
}

func moveNode(s *site) {
	n := s.newest()
	s.stop(n)
	n.Client = s.network.Free()
	n.Peer = s.network.Free()
	n.flags.Listen = n.Client
	n.flags.PeerListen = n.Peer
	s.start(n)
	s.awaitReady()
}

// replaceMachine always replaces the same node, so that the others meet all its successors.
func replaceMachine(s *site) {
	n := s.newest()
	s.scrap(n)
	s.add(n.Name)
	s.awaitVoters(3)
}

// repairDisk lets a node rejoin, and clears its report as docs/reference/operation.md says.
func repairDisk(s *site) {
	n := s.newest()
	s.kill(n)
	s.writeFile(filepath.Join(n.flags.DataDir, "state.db"), "damage")
	s.start(n)
	s.awaitServing(n)
	s.awaitVoters(3)
	s.remove(filepath.Join(n.flags.DataDir, "damaged-*"))
	s.remove(filepath.Join(n.flags.DataDir, "repairs.json"))
	s.stop(n)
	s.start(n)
	s.awaitReady()
}

// retireOldest leaves none of the first nodes after three rounds.
func retireOldest(s *site) {
	old := s.nodes[0]
	n := s.add(s.newName())
	s.doozer("cluster swap %s %s", s.idOf(old), n.Name)
	s.retire(old)
	s.awaitVoters(3)
}

func growAndShrink(s *site) {
	s.add(s.newName())
	s.add(s.newName())
	s.doozer("cluster size 5")
	s.awaitVoters(5)
	s.doozer("cluster size 3")
	s.awaitVoters(3)
	for _, n := range slices.Clone(s.nodes[3:]) {
		s.retire(n)
	}
	s.awaitVoters(3)
}
