package membership

import (
	"testing"

	"github.com/doozer-store/doozer/server/datadir"
)

func TestCompare(t *testing.T) {
	for _, c := range []struct {
		name                string
		index               uint64
		hashes              map[uint64]uint64 // by node; this one is 1, and 4 is no voter
		confirmed, disputed bool
	}{
		{"alone", 10, map[uint64]uint64{1: 7}, false, false},
		{"a majority", 10, map[uint64]uint64{1: 7, 2: 7}, true, false},
		{"too early", 9, map[uint64]uint64{1: 7, 2: 7}, false, false},
		{"only a standby", 10, map[uint64]uint64{1: 7, 4: 7}, false, false},
		{"only the others", 10, map[uint64]uint64{2: 7, 3: 7}, false, false},
		{"one against one", 9, map[uint64]uint64{1: 7, 2: 8}, false, true},
		{"two against one", 11, map[uint64]uint64{1: 7, 2: 8, 3: 7}, true, true},
	} {
		v := newHashVerifier(&Member{id: &datadir.Identity{ID: 1}}, []uint64{1, 2, 3})
		for node, hash := range c.hashes {
			v.record(node, c.index, 5, hash)
		}
		if confirmed, disputed := v.compare(10); confirmed != c.confirmed || disputed != c.disputed {
			t.Errorf("%s: confirmed %t, disputed %t", c.name, confirmed, disputed)
		}
	}
}
