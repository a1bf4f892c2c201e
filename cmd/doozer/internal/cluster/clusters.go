package cluster

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/readiness"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// The addresses that a user names may belong to several clusters. Each cluster may
// be healthy, but together they are not the cluster that the user expects. So the
// health of each cluster is computed separately, and the number of clusters is
// reported.

// clusters contains the health of each cluster found, the cluster with the most
// nodes first. If no node responded, it has one entry.
type clusters []*health

// newClusters groups the result of Client.Status by cluster. Nodes that did not
// respond or have no cluster yet are added to the first cluster.
func newClusters(nodes []client.NodeStatus) clusters {
	var groups [][]client.NodeStatus
	for _, n := range nodes {
		if len(n.ClusterID) == 0 {
			continue
		}
		i := slices.IndexFunc(groups, func(g []client.NodeStatus) bool { return sameTimeline(&g[0], &n) })
		if i < 0 {
			i = len(groups)
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], n)
	}
	if len(groups) < 2 {
		return clusters{newHealth(nodes)}
	}
	slices.SortFunc(groups, func(a, b []client.NodeStatus) int {
		return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a[0].Addr, b[0].Addr))
	})
	for _, n := range nodes {
		if len(n.ClusterID) == 0 {
			groups[0] = append(groups[0], n)
		}
	}
	var list clusters
	for _, g := range groups {
		h := newHealth(g)
		h.noteForeignNodes(nodes)
		list = append(list, h)
	}
	return list
}

// sameTimeline reports whether two nodes belong to the same cluster, and to the same
// timeline of it. A restore begins a new timeline. What a node does not report counts
// as equal.
func sameTimeline(a, b *client.NodeStatus) bool {
	return bytes.Equal(a.ClusterID, b.ClusterID) && (a.Epoch == b.Epoch || a.Epoch == 0 || b.Epoch == 0) &&
		(len(a.History) == 0 || len(b.History) == 0 || bytes.Equal(a.History, b.History))
}

// restored reports whether all nodes belong to one cluster, although there are
// several timelines.
func (c clusters) restored() bool {
	return !slices.ContainsFunc(c, func(h *health) bool { return !bytes.Equal(h.reference.ClusterID, c[0].reference.ClusterID) })
}

// noteForeignNodes sets an error for each member whose address is used by a node of
// another cluster.
func (h *health) noteForeignNodes(nodes []client.NodeStatus) {
	for i := range h.nodes {
		n := &h.nodes[i]
		for _, at := range nodes {
			if !n.Reachable && n.Err == nil && at.Reachable && at.Addr == n.Addr {
				n.Err = fmt.Errorf("this address belongs to a node of cluster %x", at.ClusterID)
			}
		}
	}
}

// print writes the state of each cluster.
func (c clusters) print(env *cli.Env) error {
	if len(c) == 1 {
		return c[0].print(env)
	}
	head := "CLUSTERS: these nodes do not belong together"
	if c.restored() {
		head = "HISTORIES of one cluster: clients of each miss the writes to the others"
	}
	if err := env.PrintWrapped(cli.Red, fmt.Sprintf("%d %s", len(c), head)); err != nil {
		return err
	}
	for _, h := range c {
		fmt.Fprintln(env.Stdout)
		if err := h.print(env); err != nil {
			return err
		}
	}
	return nil
}

// json returns the first cluster, with the other clusters inside it. If there are
// other clusters, OK is false.
func (c clusters) json() healthJSON {
	j := c[0].json()
	for _, h := range c[1:] {
		j.OK = false
		j.Others = append(j.Others, h.json())
	}
	return j
}

// noAnswerAdvice follows readiness.ErrNoAnswer.
const noAnswerAdvice = "check that doozerd runs, and that -a or DOOZER_URI names its address or key file (on a node: -a /etc/doozer/node)"

var (
	errNoMajority = errors.New("no majority of the nodes is reachable")
	errNoLeader   = errors.New("the nodes have no leader")
)

// err returns why the cluster can't serve requests, or an error if there are
// several clusters.
func (c clusters) err() error {
	switch h := c[0]; {
	case len(c) > 1 && c.restored():
		var all []string
		for _, h := range c {
			all = append(all, fmt.Sprintf("%x (epoch %d) at %s", h.reference.History, h.reference.Epoch, h.reference.Addr))
		}
		return fmt.Errorf("the cluster was restored, and %d timelines are served: %s; keep one, and stop the nodes of the others",
			len(c), strings.Join(all, ", "))
	case len(c) > 1:
		var ids []string
		for _, h := range c {
			ids = append(ids, hex.EncodeToString(h.reference.ClusterID))
		}
		return fmt.Errorf("the nodes belong to %d clusters: %s; name only the nodes of one cluster, or its id: doozer:?ca=HOST:PORT&cluster=ID",
			len(c), strings.Join(ids, ", "))
	case h.reference == nil:
		return fmt.Errorf("%w; %s", readiness.ErrNoAnswer, noAnswerAdvice)
	case !h.majority && h.reportsMajority():
		return fmt.Errorf("this machine reaches too few nodes, but %s reports a majority; check the network from here", h.nameOf(h.reference.ID))
	case !h.majority:
		return errNoMajority
	case h.unreached != 0:
		return fmt.Errorf("this machine can't reach the leader %s, but other nodes can", h.nameOf(h.unreached))
	case h.leader == 0:
		return errNoLeader
	}
	return nil
}
