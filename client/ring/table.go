package ring

import "slices"

// previousTable is the table of an older ring. It speeds up building the table of a ring
// with almost the same nodes: if all nodes of an old row still exist, the new row
// can contain only these nodes and new ones. This does not work if copies are
// spread over zones or if the file assigns owners.
type previousTable struct {
	rows   []uint16
	copies int
	// index maps the old index of a node to its new index, or to none if the node
	// is gone or has another weight.
	index []int
	// fresh contains the members that are new or have another weight.
	fresh []int
}

// previousTableOf returns the table of old, prepared for a pool of r, or nil if it doesn't help.
func (r *Ring) previousTableOf(old *Ring, p *nodePool) *previousTable {
	if old == nil || old.first == nil || p.zones != nil || p.owners != nil || old.ownerPool.zones != nil || old.ownerPool.owners != nil ||
		old.file.Parts != r.file.Parts {
		return nil
	}
	prev := &previousTable{rows: old.rows, copies: old.file.Copies, index: make([]int, len(old.nodes))}
	kept := make(map[string]Weight)
	for _, i := range old.ownerPool.members {
		kept[old.nodes[i].Name] = old.nodes[i].Weight
	}
	index := make(map[string]int)
	for _, i := range p.members {
		n := r.nodes[i]
		if kept[n.Name] == n.Weight {
			index[n.Name] = i
		} else {
			prev.fresh = append(prev.fresh, i)
		}
	}
	for k := range old.nodes {
		i, ok := index[old.nodes[k].Name]
		if !ok {
			i = none
		}
		prev.index[k] = i
	}
	if changes := len(prev.fresh) + len(kept) - len(index); changes > len(p.members)/2 {
		return nil
	}
	return prev
}

// candidates appends the nodes that a row can contain. It appends nothing if all
// members have to be considered.
func (prev *previousTable) candidates(dst []int, part, copies int) []int {
	if prev == nil || copies > prev.copies {
		return dst
	}
	for _, k := range prev.rows[part*prev.copies : (part+1)*prev.copies] {
		if k == noNode {
			break // the row contains all old members
		}
		i := prev.index[k]
		if i == none {
			return dst[:0]
		}
		dst = append(dst, i)
	}
	return append(dst, prev.fresh...)
}

// flatten stores the rankings of a pool in tables. first contains the owner of each
// part. rows contains the given number of owners per part, or noNode if there are
// not enough nodes. With one copy both are the same table.
func flatten(p *nodePool, parts, copies int, prev *previousTable) (first, rows []uint16) {
	rows = make([]uint16, parts*copies)
	if copies == 1 && p.equalWeights && p.owners == nil {
		p.argmax(rows, prev)
		return rows, rows
	}
	w := &ownerWalk{p: p, r: new(ranks)}
	buf := make([]int, 0, MaxCopies+MaxNodes)
	for part := range parts {
		w.place = part
		w.ranked = false
		w.taken = nodeSet{}
		w.without = nodeSet{}
		w.members = prev.candidates(buf, part, copies)
		if len(w.members) == 0 {
			w.members = p.members
		}
		row := rows[part*copies : (part+1)*copies]
		for k := range row {
			row[k] = noNode
			if i := w.next(); i != none {
				row[k] = uint16(i)
			}
		}
	}
	if copies == 1 {
		return rows, rows
	}
	first = make([]uint16, parts)
	for part := range first {
		first[part] = rows[part*copies]
	}
	return first, rows
}

// argmax is an optimized flatten for the most common case: one copy and equal
// weights.
func (p *nodePool) argmax(rows []uint16, prev *previousTable) {
	hashes := p.hashesOf(p.members)
	var fresh []uint64
	if prev != nil {
		fresh = p.hashesOf(prev.fresh)
	}
	for part := range rows {
		if i := prev.owner(part); i != none {
			if len(fresh) > 0 {
				h := partHash(part)
				most := draw(p.hashes[i], h)
				for k, node := range fresh {
					if u := draw(node, h); u > most || u == most && prev.fresh[k] < i {
						most, i = u, prev.fresh[k]
					}
				}
			}
			rows[part] = uint16(i)
			continue
		}
		rows[part] = noNode
		if len(hashes) == 0 {
			continue
		}
		h := partHash(part)
		best := 0
		most := draw(hashes[0], h)
		for k, node := range hashes {
			if u := draw(node, h); u > most {
				most, best = u, k
			}
		}
		rows[part] = uint16(p.members[best])
	}
}

// hashesOf returns the hashes of the given nodes in a contiguous slice.
func (p *nodePool) hashesOf(nodes []int) []uint64 {
	hashes := make([]uint64, len(nodes))
	for k, i := range nodes {
		hashes[k] = p.hashes[i]
	}
	return hashes
}

// owner returns the owner of a part in the old table, or none if it is not a member
// any more.
func (prev *previousTable) owner(part int) int {
	if prev == nil {
		return none
	}
	if k := prev.rows[part*prev.copies]; k != noNode {
		return prev.index[k]
	}
	return none
}

// sameTables reports whether two files result in the same tables because they
// differ at most in addresses.
func sameTables(a, b *File) bool {
	if a.Algo != b.Algo || a.Parts != b.Parts || a.Copies != b.Copies || a.Spread != b.Spread || a.Points != b.Points ||
		len(a.Nodes) != len(b.Nodes) {
		return false
	}
	for name, s := range a.Nodes {
		t, ok := b.Nodes[name]
		if !ok || s.Weight != t.Weight || s.Zone != t.Zone || s.State != t.State {
			return false
		}
	}
	return slices.Equal(a.Slots, b.Slots) && slices.Equal(a.finalOwners(), b.finalOwners())
}
