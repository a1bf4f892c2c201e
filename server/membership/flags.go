package membership

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// flagsField is the field in which a node publishes its clusterFlags.
const flagsField = "flags"

// The globs of the files that heartbeats rewrite: sessions, and the leases of the etcd port.
const (
	sessionGlob   = "/session/*"
	etcdLeaseGlob = etcdfile.LeaseDir + "*"
)

// clusterFlags are the flags of a node that concern the whole cluster.
type clusterFlags struct {
	History   int64    `json:"history"`
	Volatile  []string `json:"volatile"`
	SwapAfter string   `json:"swap_after"`

	node string // its name; empty if it has not published its flags
}

func (m *Member) ownFlags() clusterFlags {
	return clusterFlags{
		History: m.cfg.History, Volatile: splitGlobs(m.cfg.Volatile), SwapAfter: m.cfg.SwapAfter.String(), node: m.id.Name,
	}
}

func (f clusterFlags) encode() string {
	text, _ := json.Marshal(f) // never fails
	return string(text)
}

// splitGlobs returns the globs in a value of store.Config.Volatile, as flags name them: it undoes
// the replacement of sessionGlob in applyFlags.
func splitGlobs(volatile string) []string {
	if volatile == "" || volatile == store.NoVolatile {
		return []string{}
	}
	globs := strings.Split(volatile, "\n")
	if i := slices.Index(globs, livestate.SessionGlob()); i >= 0 {
		globs[i] = sessionGlob
	}
	return globs
}

// allFlags returns the flags of all members, starting with this node. A node of an older
// version publishes none, and counts as asking for the current settings.
func (m *Member) allFlags(st *store.Store) []clusterFlags {
	all := []clusterFlags{m.ownFlags()}
	for _, n := range ctl.Nodes(st) {
		if n.ID == m.id.ID || n.Version == "" {
			continue
		}
		f := clusterFlags{node: n.Name}
		e, err := st.Get(ctl.Path(n.ID, flagsField), 0)
		if err != nil || json.Unmarshal(e.Value(), &f) != nil {
			if st.Config().Epoch == 0 {
				continue // a new cluster has no settings yet
			}
			f = clusterFlags{History: st.Config().History, Volatile: splitGlobs(st.Config().Volatile)}
		}
		all = append(all, f)
	}
	return all
}

// applyFlags sets History and Volatile in c to the values that keep the most history. So the flags
// of one node can't destroy the history. A glob is volatile if all nodes say so. For sessions and
// etcd leases one node is enough, because their heartbeats would push all other changes out.
func applyFlags(c *store.Config, all []clusterFlags) {
	c.History = 0
	var volatile []string
	for _, f := range all {
		c.History = max(c.History, f.History)
		for _, glob := range f.Volatile {
			lacks := func(f clusterFlags) bool { return !slices.Contains(f.Volatile, glob) }
			agreed := glob == sessionGlob || glob == etcdLeaseGlob || !slices.ContainsFunc(all, lacks)
			if agreed && !slices.Contains(volatile, glob) {
				volatile = append(volatile, glob)
			}
		}
	}
	// The store gets a narrower glob, so that a setting such as /session/timeout has a history.
	if i := slices.Index(volatile, sessionGlob); i >= 0 {
		volatile[i] = livestate.SessionGlob()
	}
	c.Volatile = cmp.Or(strings.Join(volatile, "\n"), store.NoVolatile)
}

// FlagsWarning returns a warning if the nodes in st disagree about a setting of the
// cluster, and "" otherwise.
func (m *Member) FlagsWarning(st *store.Store) string {
	all := m.allFlags(st)
	own := all[0].describe()
	var differences []string
	for _, f := range all[1:] {
		for i, flag := range f.describe() {
			if f.node != "" && flag != own[i] {
				differences = append(differences, fmt.Sprintf("%s has %s but %s has %s", m.id.Name, own[i], f.node, flag))
			}
		}
	}
	if differences == nil {
		return ""
	}
	return "the nodes disagree: " + strings.Join(differences, ", ") + ": give all nodes the same flags"
}

// describe returns each flag as an operator would write it.
func (f clusterFlags) describe() [4]string {
	globs := slices.Sorted(slices.Values(f.Volatile))
	etcd := "no --etcd"
	if i := slices.Index(globs, etcdLeaseGlob); i >= 0 {
		globs = slices.Delete(globs, i, i+1)
		etcd = "--etcd"
	}
	return [...]string{
		fmt.Sprint("--history ", f.History),
		"--volatile " + cmp.Or(strings.Join(globs, ","), "none"),
		"--swap-after " + f.SwapAfter,
		etcd,
	}
}
