package failover

import "fmt"

// Serving reports whether clients can write to the master, based on the last reports of
// all agents. If not, why explains it. A group without a master does not serve clients.
func (v *View) Serving() (ok bool, why string) {
	n, ok := v.Master()
	switch {
	case !v.Register.Writable():
		return false, "there is no master"
	case !ok:
	case !v.MasterAlive && !n.Alive:
		return false, n.Name + " takes no writes: its agent is gone"
	case n.Stat.Epoch >= v.Epoch && n.Stat.Gate == "closed" && v.Register.State == Running:
		if n.Stat.Note == "" {
			return false, n.Name + " takes no writes yet"
		}
		return false, n.Name + " takes no writes: " + n.Stat.Note
	}
	if from := v.CutOff(); len(from) > 0 {
		return false, fmt.Sprintf("%s can't reach %s at %s", names(from), n.Name, n.Addr)
	}
	return true, ""
}

// CutOff returns the other nodes with live agents if the running master answers none of
// them, although it answers its own agent. Otherwise it returns nil.
func (v *View) CutOff() (from []NodeView) {
	m, ok := v.Master()
	if !ok || v.Register.State != Running || m.Stat.Slow {
		return nil
	}
	for _, n := range v.Nodes {
		if n.Name == m.Name || !n.Alive {
			continue
		}
		if !n.Stat.NoMaster || n.Stat.Epoch != v.Epoch {
			return nil
		}
		from = append(from, n)
	}
	return from
}
