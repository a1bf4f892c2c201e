package chores

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/boot"
)

// What the nodes keep on purpose is limited so tightly that it is soon full.
const (
	historyRevs  = 100
	maxClients   = 100
	segmentBytes = 256 << 10
)

// node is a machine with doozerd.
type node struct {
	keys.Member
	// flags has those that differ between the nodes.
	flags   boot.Config
	running *boot.Node // nil while it is stopped
}

// newNode returns a node with new addresses.
func (s *site) newNode(name string) *node {
	m := keys.Member{Name: name, Client: s.network.Free(), Peer: s.network.Free(), Web: s.network.Free()}
	m.Host = address.Host(m.Client)
	return &node{Member: m, flags: boot.Config{
		NodeFile: filepath.Join(keyDir, keys.NodeFile(name)),
		DataDir:  filepath.Join("data", name),
		Etcd:     s.network.Free(),
	}}
}

func (s *site) newest() *node { return s.nodes[len(s.nodes)-1] }

// initKeys is 'doozerd init'.
func (s *site) initKeys() {
	var members []keys.Member
	for _, n := range s.nodes {
		members = append(members, n.Member)
	}
	s.must(keys.Init(keyDir, adminKey, members))
}

func (s *site) start(n *node) {
	s.t.Helper()
	c := n.flags
	c.Network = s.network
	c.Logger = s.log.With("at", n.Name)
	c.Version = cmp.Or(c.Version, "initial")
	c.History = historyRevs
	c.SegmentBytes = segmentBytes
	c.CheckpointBytes = segmentBytes
	var err error
	n.running, err = boot.Start(c)
	s.must(err)
}

// startAll starts all nodes, and waits until they vote.
func (s *site) startAll() {
	s.t.Helper()
	for _, n := range s.nodes {
		s.start(n)
	}
	s.awaitReady()
}

// awaitReady waits until all nodes serve, and any one may be stopped.
func (s *site) awaitReady() {
	s.t.Helper()
	s.awaitServing(s.nodes...)
	s.doozer("cluster ready --wait 5m")
}

func (s *site) awaitServing(nodes ...*node) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), clitest.Patience)
	defer cancel()
	for _, n := range nodes {
		s.must(n.running.Ready(ctx))
	}
}

// stop is SIGTERM.
func (s *site) stop(n *node) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	n.running.Stop(ctx)
	n.running = nil
}

// kill stops nodes at once, without a transfer of leadership.
func (s *site) kill(nodes ...*node) {
	var running []*boot.Node
	for _, n := range nodes {
		if n.running != nil {
			running = append(running, n.running)
			n.running = nil
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	boot.StopAll(ctx, running)
}

// add is 'doozerd init --add', and the start of the node on a new machine.
func (s *site) add(name string) *node {
	s.t.Helper()
	n := s.newNode(name)
	_, err := keys.AddNode(keyDir, n.Member)
	s.must(err)
	for _, key := range []string{adminKey, appKey} {
		_, err := keys.UpdateClient(keyDir, key)
		s.must(err)
	}
	s.nodes = append(s.nodes, n)
	s.start(n)
	s.awaitServing(n)
	return n
}

// retire removes a node from the cluster, waits for its exit, and scraps it.
func (s *site) retire(n *node) {
	s.t.Helper()
	s.doozer("cluster remove %s", s.idOf(n))
	s.await("the exit of "+n.Name, func() bool { return n.running.Err() != nil })
	s.scrap(n)
}

// scrap destroys a machine, and deletes its key file.
func (s *site) scrap(n *node) {
	s.kill(n)
	s.remove(n.flags.DataDir)
	s.remove(n.flags.NodeFile)
	s.nodes = slices.DeleteFunc(s.nodes, func(other *node) bool { return other == n })
}

// idOf returns the ID of a node, which commands need if it has replaced a namesake.
func (s *site) idOf(n *node) (id string) {
	for f, err := range s.app.Walk(s.t.Context(), "/ctl/node/*/name") {
		s.must(err)
		if string(f.Value) == n.Name {
			id = filepath.Base(filepath.Dir(f.Path))
		}
	}
	return id
}

// awaitVoters waits until the cluster has this many voters, and no members but s.nodes.
func (s *site) awaitVoters(want int) {
	s.t.Helper()
	s.await("the change of members", func() bool {
		time.Sleep(time.Second) // as 'cluster --watch' does
		members, voters := 0, 0
		for f, err := range s.app.Walk(s.t.Context(), "/ctl/node/*/role") {
			s.must(err)
			members++
			if string(f.Value) == "voter" {
				voters++
			}
		}
		return members == len(s.nodes) && voters == want
	})
	s.awaitReady()
}
