package datadir

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/doozer-store/doozer/server/address"
)

// KnownPeer is an entry of the roster. It is stored in nodes.json.
type KnownPeer struct {
	Name string
	// Given is the peer address in --cluster.
	Given string `json:",omitempty"`
	// Said is the address that the node reported for itself while Given was in use. The two can
	// differ even if the node has not moved, because Given may lead through a forwarded port.
	Said string `json:",omitempty"`
	// Now is the address that the node reports now.
	Now string `json:",omitempty"`
	// Listed is the latest address from /ctl. After a move, it is outdated until
	// the node has been able to update /ctl.
	Listed string `json:",omitempty"`
}

// Addr returns the address to dial: the one in --cluster until the node has moved.
func (p KnownPeer) Addr() string {
	if p.Given != "" && (p.Now == "" || p.Now == p.Said) {
		return p.Given
	}
	return p.Now
}

// Roster holds the names and peer addresses of the other nodes. It is separate from
// the state, because a node must reach its peers before it can receive the state.
type Roster struct {
	dir string
	own *Identity

	mu    sync.Mutex
	known map[uint64]KnownPeer
}

// OpenRoster reads the roster in a data directory. A new roster contains the first
// members.
func OpenRoster(dir string, id *Identity) (*Roster, error) {
	peers, err := ReadRoster(dir)
	if err != nil {
		return nil, err
	}
	r := &Roster{dir: dir, own: id, known: peers}
	if peers == nil {
		r.known = map[uint64]KnownPeer{}
		for i, name := range id.Members {
			r.known[uint64(i+1)] = KnownPeer{Name: name, Given: id.Addresses[name]}
		}
	}
	for _, name := range id.movedNames {
		r.setGiven(name, id.Addresses[name])
	}
	delete(r.known, id.ID)
	return r, SaveRoster(dir, r.known)
}

// ReadRoster reads the file of the roster. It returns nil if the file is missing.
func ReadRoster(dir string) (peers map[uint64]KnownPeer, err error) {
	data, err := os.ReadFile(filepath.Join(dir, rosterFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	err = decodeJSON(data, &peers)
	if err == nil && peers == nil {
		err = errors.New("it is null")
	}
	if err != nil {
		return nil, fmt.Errorf("%w; %w", damaged(dir, rosterFile, err), ErrDispensable)
	}
	return peers, nil
}

// SaveRoster writes the names and addresses of the other nodes to a data directory.
func SaveRoster(dir string, known map[uint64]KnownPeer) error {
	return writeJSON(dir, rosterFile, known)
}

// setGiven saves a new address from --cluster. If several nodes have had the name,
// the address belongs to the newest node.
func (r *Roster) setGiven(name, addr string) {
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(r.known))) {
		if p := r.known[id]; p.Name == name {
			p.Given, p.Said = addr, p.Now
			r.known[id] = p
			return
		}
	}
}

// SetListed saves the name and the peer address that /ctl has for a node. The
// address is used only if it has changed in /ctl. SetListed returns the address to
// dial.
func (r *Roster) SetListed(id uint64, name, addr string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.known[id]
	if p.Listed == addr {
		return r.update(id, p, name, "")
	}
	p.Listed = addr
	return r.update(id, p, name, addr)
}

// SetReported saves the peer address that a node reports for itself, and its name
// unless that is empty. It returns the address to dial.
func (r *Roster) SetReported(id uint64, name, addr string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.update(id, r.known[id], name, addr)
}

// update sets the name and the current address of a peer, unless they are empty,
// and saves the roster if anything has changed. The caller holds mu.
func (r *Roster) update(id uint64, p KnownPeer, name, addr string) (string, error) {
	if name != "" {
		p.Name = name
	}
	if addr != "" {
		p.Now = addr
		p.Said = cmp.Or(p.Said, addr)
	}
	if p == r.known[id] {
		return p.Addr(), nil
	}
	r.known[id] = p
	return p.Addr(), SaveRoster(r.dir, r.known)
}

// Drop removes a node that is no longer a member.
func (r *Roster) Drop(id uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.known[id]; !ok {
		return nil
	}
	delete(r.known, id)
	return SaveRoster(r.dir, r.known)
}

// Peers returns the addresses at which the other nodes are dialled.
func (r *Roster) Peers() map[uint64]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[uint64]string{}
	for id, p := range r.known {
		if addr := p.Addr(); addr != "" {
			out[id] = addr
		}
	}
	return out
}

// Get returns what is known about a node.
func (r *Roster) Get(id uint64) KnownPeer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known[id]
}

// Find returns the ids of the other nodes that have this name or host.
func (r *Roster) Find(nameOrHost string) (ids []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, p := range r.known {
		if slices.Contains([]string{p.Name, address.Host(p.Given), address.Host(p.Now)}, nameOrHost) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Name returns the name of a node, or its id if the name is unknown.
func (r *Roster) Name(id uint64) string {
	if id == r.own.ID {
		return r.own.Name
	}
	return cmp.Or(r.Get(id).Name, strconv.FormatUint(id, 10))
}

// Names lists the names of all known nodes, including this one.
func (r *Roster) Names() string {
	list := []string{r.own.Name}
	for id := range r.Peers() {
		list = append(list, r.Name(id))
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

// PeerIncarnations holds the incarnation that each peer had at first contact. The
// incarnation is saved before the first message of the peer is accepted.
type PeerIncarnations struct {
	dir string

	mu    sync.Mutex
	known map[uint64]string // hex
}

// OpenPeerIncarnations reads peers.json in a data directory. The result is empty if the file is
// missing.
func OpenPeerIncarnations(dir string) (*PeerIncarnations, error) {
	data, err := os.ReadFile(filepath.Join(dir, peersFile))
	if errors.Is(err, fs.ErrNotExist) {
		return &PeerIncarnations{dir: dir, known: map[uint64]string{}}, nil
	}
	if err != nil {
		return nil, err
	}
	return decodePeerIncarnations(dir, data)
}

func decodePeerIncarnations(dir string, data []byte) (*PeerIncarnations, error) {
	pi := &PeerIncarnations{dir: dir}
	err := decodeJSON(data, &pi.known)
	if err == nil && pi.known == nil {
		err = errors.New("it is null")
	}
	for id, incarnation := range pi.known {
		if err == nil && (id == 0 || !isIncarnation(incarnation)) {
			err = fmt.Errorf("peer %d has incarnation %q", id, incarnation)
		}
	}
	if err != nil {
		return nil, damaged(dir, peersFile, err)
	}
	return pi, nil
}

// Clear removes all entries. A node calls it at its start if its cluster is not
// founded yet. It has not voted, so it may accept peers with other incarnations
// than before.
func (pi *PeerIncarnations) Clear() {
	pi.mu.Lock()
	defer pi.mu.Unlock()
	clear(pi.known)
}

// Has reports whether the node has met the peer.
func (pi *PeerIncarnations) Has(id uint64) bool {
	pi.mu.Lock()
	defer pi.mu.Unlock()
	_, ok := pi.known[id]
	return ok
}

// Matches reports whether the peer had the given incarnation at first contact.
func (pi *PeerIncarnations) Matches(id uint64, incarnation string) bool {
	pi.mu.Lock()
	defer pi.mu.Unlock()
	return pi.known[id] == incarnation
}

// Check reports whether the peer has the same incarnation as at first contact. It saves the
// incarnation of a new peer.
func (pi *PeerIncarnations) Check(id uint64, incarnation []byte) (same bool, err error) {
	pi.mu.Lock()
	defer pi.mu.Unlock()
	is := hex.EncodeToString(incarnation)
	if was, ok := pi.known[id]; ok {
		return was == is, nil
	}
	pi.known[id] = is
	if err := writeJSON(pi.dir, peersFile, pi.known); err != nil {
		delete(pi.known, id)
		return false, err
	}
	return true, nil
}
