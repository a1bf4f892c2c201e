package consensus

import "testing"

// benchEntry appends an entry with 64 commands of 300 bytes from one node.
func benchEntry(dst []byte, ps []*Proposal) []byte {
	return appendGroup(appendEntryHeader(dst, 1), 1, 2, ps)
}

func benchProposals() []*Proposal {
	var ps []*Proposal
	for i := range 64 {
		ps = append(ps, &Proposal{id: uint64(i + 1), Data: make([]byte, 300)})
	}
	return ps
}

func BenchmarkEntryEncode(b *testing.B) {
	ps := benchProposals()
	var buf []byte
	b.SetBytes(int64(len(benchEntry(nil, ps))))
	b.ReportAllocs()
	for b.Loop() {
		buf = benchEntry(buf[:0], ps)
	}
}

func BenchmarkEntryDecode(b *testing.B) {
	data := benchEntry(nil, benchProposals())
	var r entryReader
	b.SetBytes(int64(len(data)))
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := r.decode(data); err != nil {
			b.Fatal(err)
		}
	}
}
