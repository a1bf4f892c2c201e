package datadir

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/sys/random"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/timeline"
)

// IdentityFormat is the version of the data directory's layout. First members have
// version 1. Nodes that joined, and restored nodes, have version 2.
const (
	IdentityFormat = 2
	firstFormat    = 1
)

// Identity names the node that owns a data directory. It is written before anything
// else in the directory, and again, with Ready set, when the log and the state
// exist. If these are missing later, data was lost.
type Identity struct {
	Format    int
	Name      string
	ID        uint64
	Members   []string          // names of the first members, sorted; their ids are 1, 2, ... in this order
	Addresses map[string]string // their latest known peer addresses
	// Listened is the address at which the node listened for peers when its address
	// in --cluster last changed.
	Listened    string `json:",omitempty"`
	Incarnation string // hex, 16 random bytes
	Ready       bool
	Keyed       bool // the node has served only callers with keys
	// Bootstrap is the bootstrap id, in hex, if it is not the hash of Members. A
	// restored cluster has a random one, so that it does not accept nodes of the
	// old cluster.
	Bootstrap string `json:",omitempty"`
	// First holds the ids of the first members, in the directory of a node that
	// joined later. Members is then empty.
	First []uint64 `json:",omitempty"`
	// Origin is set for the first node after a restore or recovery.
	Origin *timeline.Origin `json:",omitempty"`
	// Aside is set for a node that has rejoined in place of a damaged one. It is the name
	// of the directory with the damaged files.
	Aside string `json:",omitempty"`
	// Inherited means that a node that has rejoined keeps the address of a first member.
	Inherited bool `json:",omitempty"`

	movedNames []string // names whose address in --cluster differs from the last start
}

// Joined reports whether the node joined an existing cluster.
func (id *Identity) Joined() bool { return len(id.First) > 0 }

// Dialled reports whether the node's peers dial its address in --cluster.
func (id *Identity) Dialled() bool { return len(id.Members) > 1 || id.Inherited }

// Valid reports whether the fields of an identity are consistent.
func (id *Identity) Valid() bool {
	switch {
	case !isIncarnation(id.Incarnation) || id.Bootstrap != "" && !isIncarnation(id.Bootstrap) || id.ID == 0 || id.Format < firstFormat:
		return false
	case id.Joined():
		return id.Bootstrap != "" && len(id.Members) == 0 && id.Name != "" && !slices.Contains(id.First, id.ID) && !slices.Contains(id.First, 0)
	}
	return id.ID <= uint64(len(id.Members)) && id.Members[id.ID-1] == id.Name && increasing(id.Members)
}

// setAddresses saves the addresses in --cluster. listen is the node's
// --peer-listen; if it is empty, the node listens at its address in the list.
func (id *Identity) setAddresses(members []address.Member, listen string) {
	current := id.Addresses[id.Name]
	for _, m := range members {
		if current, ok := id.Addresses[m.Name]; ok && current != m.Addr {
			id.movedNames = append(id.movedNames, m.Name)
		}
	}
	id.Addresses = address.ByName(members)
	own := id.Addresses[id.Name]
	if own == "" || id.Joined() && !id.Inherited { // the list may have the address of the node that this one replaced
		id.Addresses[id.Name] = current
	} else if own != current || id.Listened == "" {
		id.Listened = cmp.Or(listen, own)
	}
}

// BootstrapID returns the id that all first members agree on before they have
// communicated: a hash of their names, unless Bootstrap is set. The log of each
// node begins with it.
func (id *Identity) BootstrapID() (out [16]byte) {
	if id.Bootstrap != "" {
		b, _ := hex.DecodeString(id.Bootstrap) // validated when it was read
		copy(out[:], b)
		return out
	}
	sum := sha256.Sum256([]byte("doozer bootstrap 1\n" + strings.Join(id.Members, "\n")))
	copy(out[:], sum[:])
	return out
}

// Voters returns the ids of the first members.
func (id *Identity) Voters() []uint64 {
	if id.Joined() {
		return id.First
	}
	out := make([]uint64, len(id.Members))
	for i := range out {
		out[i] = uint64(i + 1)
	}
	return out
}

// Save writes the identity to a data directory.
func (id *Identity) Save(dir string) error { return writeJSON(dir, IdentityFile, id) }

// IncarnationID returns the 16 bytes of Incarnation.
func (id *Identity) IncarnationID() []byte {
	b, _ := hex.DecodeString(id.Incarnation) // validated when it was read
	return b
}

// Flags has the flags of doozerd that must fit an identity, or that determine a new
// one.
type Flags struct{ DataDir, Name, Cluster, PeerListen string }

// OpenIdentity reads the identity in the data directory and checks it against the
// flags. If the directory is empty, it creates an identity.
func OpenIdentity(c Flags) (*Identity, error) {
	id, err := readIdentity(c.DataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return newIdentity(c)
	}
	if err != nil {
		return nil, err
	}
	if err := id.UseFlags(c); err != nil {
		return nil, err
	}
	if id.Ready {
		if err := checkComplete(c.DataDir, id); err != nil {
			return nil, err
		}
	}
	return id, id.Save(c.DataDir)
}

// UseFlags checks id against the flags, and takes the addresses in --cluster.
func (id *Identity) UseFlags(c Flags) error {
	if c.Name != "" && c.Name != id.Name && id.Bootstrap != "" && !id.Joined() {
		return fmt.Errorf("data directory %s was restored for node %s, not for %s: restore the backup again with --name %s, or start node %s here",
			c.DataDir, id.Name, c.Name, c.Name, id.Name)
	}
	if c.Name != "" && c.Name != id.Name {
		return fmt.Errorf("data directory %s belongs to node %s, not to %s: %s",
			c.DataDir, id.Name, c.Name, id.remedy(c.DataDir, "start it with --name "+id.Name+" or use another --data-dir"))
	}
	if c.Cluster != "" {
		members, err := address.ParseCluster(c.Cluster)
		if err != nil {
			return err
		}
		given := address.Names(members)
		if id.Bootstrap != "" { // the list names former or future members
			if !slices.Contains(given, id.Name) && !id.Joined() {
				return fmt.Errorf("--cluster lacks this node's own name: %s is not among %s", id.Name, strings.Join(given, ", "))
			}
		} else if !slices.Equal(given, id.Members) && !knownNames(c.DataDir, id.Name, given) {
			const usual = "correct --cluster or use another --data-dir; to add nodes, keep --cluster and start them with --join"
			return fmt.Errorf("data directory %s belongs to a cluster of %s, but --cluster names %s: %s",
				c.DataDir, strings.Join(id.Members, ", "), strings.Join(given, ", "), id.remedy(c.DataDir, usual))
		}
		id.setAddresses(members, c.PeerListen)
	}
	return nil
}

// remedy returns the advice for flags that don't fit id. It is the usual one, unless the first
// start has failed before it stored anything. The flags of that start were probably wrong.
func (id *Identity) remedy(dir, usual string) string {
	if id.Ready || id.Bootstrap != "" || traceOfUse(dir) != "" {
		return usual
	}
	return fmt.Sprintf("no node has served from it, so delete its files %s and %s, and start again", IdentityFile, rosterFile)
}

func readIdentity(dir string) (*Identity, error) {
	data, err := os.ReadFile(filepath.Join(dir, IdentityFile))
	if err != nil {
		return nil, err
	}
	return decodeIdentity(dir, data)
}

var errContradiction = errors.New("its fields contradict each other")

// decodeIdentity parses dir's identity.json and validates it.
func decodeIdentity(dir string, data []byte) (*Identity, error) {
	id := &Identity{}
	err := decodeJSON(data, id)
	if id.Format > IdentityFormat {
		return nil, fmt.Errorf("data directory %s has format %d, and this doozerd supports up to %d: use a newer doozerd", dir, id.Format, IdentityFormat)
	}
	if err == nil && !id.Valid() {
		err = errContradiction
	}
	if err != nil {
		return nil, damaged(dir, IdentityFile, err)
	}
	return id, nil
}

// knownNames reports whether --cluster names this node, and all other names in it
// are in the node's roster. Members may have changed since the cluster was founded.
func knownNames(dir, own string, given []string) bool {
	peers, err := ReadRoster(dir)
	if err != nil {
		return false
	}
	known := []string{own}
	for _, p := range peers {
		known = append(known, p.Name)
	}
	return slices.Contains(given, own) && !slices.ContainsFunc(given, func(name string) bool { return !slices.Contains(known, name) })
}

// isIncarnation reports whether s is the hex form of 16 bytes.
func isIncarnation(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == 16
}

// increasing reports whether the names are sorted and unique. The id of a first
// member is the position of its name.
func increasing(names []string) bool {
	for i := 1; i < len(names); i++ {
		if names[i-1] >= names[i] {
			return false
		}
	}
	return true
}

// newIdentity creates the identity for an empty directory.
func newIdentity(c Flags) (*Identity, error) {
	if _, err := IsNew(c.DataDir); err != nil {
		return nil, err
	}
	name := c.Name
	members := []address.Member{{Name: "doozer", Addr: address.DefaultPeers}}
	if c.Cluster != "" {
		var err error
		if members, err = address.ParseCluster(c.Cluster); err != nil {
			return nil, err
		}
		if name == "" {
			return nil, fmt.Errorf("--name is missing: which of %s is this node?", strings.Join(address.Names(members), ", "))
		}
	} else if name != "" {
		members[0].Name = name
	} else {
		name = members[0].Name
	}
	at := slices.IndexFunc(members, func(m address.Member) bool { return m.Name == name })
	if at < 0 {
		return nil, fmt.Errorf("--cluster lacks this node's own name: %s is not among %s", name, strings.Join(address.Names(members), ", "))
	}
	id := &Identity{
		Format: firstFormat, Name: name, ID: uint64(at + 1), Members: address.Names(members),
		Incarnation: random.Hex(16),
	}
	id.setAddresses(members, c.PeerListen)
	return id, id.Save(c.DataDir)
}

// JoinIncarnation returns the incarnation of the directory of a joining node. The
// incarnation is saved before any node receives it, so a node that is interrupted
// while it joins continues as the same node.
func JoinIncarnation(dir, name string) ([]byte, error) {
	var is struct{ Name, Incarnation string }
	data, err := os.ReadFile(filepath.Join(dir, JoinFile))
	if err == nil && decodeJSON(data, &is) == nil && is.Name == name && isIncarnation(is.Incarnation) {
		return hex.DecodeString(is.Incarnation)
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	is.Name = name
	is.Incarnation = hex.EncodeToString(id)
	return id, writeJSON(dir, JoinFile, is)
}
