package failover

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
)

// Remove deletes a node that is gone for good from its group, so that elections no
// longer wait for it. It returns ErrRefused for the master, for the only node, and
// for a node whose agent is alive. It also refuses while a master is being chosen,
// since the node's data may be needed. It returns ErrStale if the group changes in
// the meantime. Conf.Nodes does not change: a gate keeps its number of connections,
// and sync mode requires as many bids as before.
//
// If the agent stopped only recently, Remove waits until its session expires.
func Remove(ctx context.Context, st session.Store, v View, name string) error {
	n, ok := v.Node(name)
	if !ok {
		return fmt.Errorf("%w: there is no node %q; there are: %s", ErrRefused, name, names(v.Nodes))
	}
	if why := v.whyNeeded(name); why != "" {
		return fmt.Errorf("%w: %s", ErrRefused, why)
	}
	p := Paths(v.Group)
	conds := []client.Cond{client.Unchanged(p.Node(name), n.Rev)}
	if v.Epoch == 0 {
		conds = append(conds, client.Missing(p.Register()))
	} else {
		conds = append(conds, client.Unchanged(p.Register(), v.Epoch))
	}
	if v.Register.Session != "" {
		conds = append(conds, client.Exists(session.PathOf(v.Register.Session)))
	}
	if n.Session != "" {
		dead, err := session.Challenge(ctx, st, n.Session)
		if err != nil {
			return fmt.Errorf("can't find out whether the agent of %s has stopped: %w", name, err)
		}
		if !dead {
			return fmt.Errorf("%w: the agent of %s is running; stop it first", ErrRefused, name)
		}
		conds = append(conds, client.Missing(session.PathOf(n.Session)))
	}
	ops := []client.Op{client.DelOp(p.Node(name))}
	if n.Stat.Rev != 0 {
		ops = append(ops, client.DelOp(p.Stat(name)))
	}
	if _, err := st.Get(ctx, p.Spare(name)); err == nil {
		ops = append(ops, client.DelOp(p.Spare(name)))
	}
	_, err := st.Txn(ctx, client.Txn{If: conds, Do: ops, Message: "redis node removed"})
	if errors.Is(err, client.ErrRevMismatch) {
		return fmt.Errorf("%w: try again", ErrStale)
	}
	return err
}

// whyNeeded explains why the group can't lose the node now, regardless of its
// agent. It returns "" if the node can be removed.
func (v *View) whyNeeded(name string) string {
	r := &v.Register
	switch {
	case len(v.Nodes) == 1:
		return name + " is the only node; run the agent of another server first"
	case r.Node == name:
		return name + " is the master; 'doozer redis switch' makes another node the master"
	case v.Epoch == 0, r.State == Electing && r.ReplID == "" && r.Prev == "":
		return "" // the first election waits until Conf.Nodes nodes have registered
	case r.State == Electing, r.State == Running && !v.MasterAlive:
		return "there is no master, and the data of " + name + " may be needed to choose one; to do without it, run 'doozer redis promote NODE --accept-loss' first"
	case r.State != Running:
		return "the master is being changed; try again"
	}
	return ""
}

func names(nodes []NodeView) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.Name)
	}
	return strings.Join(list, ", ")
}
