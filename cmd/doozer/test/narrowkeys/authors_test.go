package narrowkeys

import (
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/boot"
)

// endedSession lets db create a session with the given files, and then ends only the session.
func (c *cluster) endedSession(db *client.Client, id string, files ...sample) {
	c.t.Helper()
	for _, s := range append([]sample{plainSession}, files...) {
		s = s.fill("ID", id)
		_, err := db.Txn(c.t.Context(), create(s.path, s.value))
		c.check(err)
	}
	_, err := c.DB.Del(c.t.Context(), "/session/"+id)
	c.check(err)
}

// TestEndedSessions shows for how long the nodes protect the id of a session.
func TestEndedSessions(t *testing.T) {
	need.Slow(t)
	var log output.Buffer
	small := func(c *boot.Config) {
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
		c.History = 50
		c.CheckpointBytes = 4 << 10
	}
	simulate(t, small, func(c *cluster) {
		owner := c.open(c.addIdentity(victim, "lock mine\nwrite /service/mine/*"), c.nodes[0])
		thief := c.addIdentity("thief", "session")
		revive := func(n *doozertest.Node, id string) error {
			s := plainSession.fill("ID", id)
			_, err := c.open(thief, n).Txn(c.t.Context(), create(s.path, s.value))
			return err
		}
		holder, member, recent := strings.Repeat("a", 32), strings.Repeat("b", 32), strings.Repeat("c", 32)

		c.nodes[2].Stop()
		c.endedSession(owner, holder, entry)
		c.endedSession(owner, member, instance)
		c.Write(c.t, instance.fill("ID", member).path, instance.fill().value) // a rewrite counts once
		for i := range 100 {
			c.endedSession(owner, strings.Repeat("f", i+33))
		}
		c.endedSession(owner, recent)
		c.nodes[2].Restart()
		c.nodes[2].WaitReady()
		c.nodes[1].Restart()
		c.nodes[1].WaitReady()
		if !strings.Contains(log.String(), "snapshot installed") {
			c.t.Error("the third node has received no snapshot")
		}
		for _, n := range c.nodes {
			for _, id := range []string{holder, member, recent} {
				if err := revive(n, id); !errors.Is(err, client.ErrDenied) {
					c.t.Errorf("the revival of %s at node %s: %v", id, n.Name(), err)
				}
			}
		}

		// The history has forgotten this session, so its id is free once its last file is gone.
		_, err := c.DB.Del(c.t.Context(), instance.fill("ID", member).path)
		c.check(err)
		c.check(revive(c.nodes[0], member))
	})
}

// A node that is behind has never heard of the session. It must not conclude that the id is new.
func TestRevivalAtLateNode(t *testing.T) {
	simulate(t, nil, func(c *cluster) {
		leader := c.Cluster.Leader()
		late := clitest.Others(c.Cluster, leader)[0]
		owner := c.open(c.addIdentity(victim, "lock mine"), leader)
		thief := c.addIdentity("thief", "session")
		c.open(thief, late) // the node has the rule now
		c.DB = leader.Client()
		c.Cluster.Slow(doozertest.Link{Delay: 100 * time.Millisecond}, leader, late)
		c.endedSession(owner, machineID, entry)

		s := plainSession.fill()
		txn := object{"if": []any{object{"path": s.path, "missing": true}}, "do": []any{object{"set": s.path, "value": s.value}}}
		if status, text := c.request(c.t.Context(), thief, late, "POST /v1/txn", txn); status != http.StatusForbidden {
			c.t.Errorf("the session was revived: %s", text)
		}
	})
}
