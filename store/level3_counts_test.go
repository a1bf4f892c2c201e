package store

import (
	"strings"
	"testing"
)

// TestOldEtcdCounts pins the frozen parser. No row may ever change.
func TestOldEtcdCounts(t *testing.T) {
	const rev = 100
	const counted = "etcd v3 c17 l5f by patroni"
	long := strings.Repeat("k", 240)
	for _, row := range []struct {
		path, message    string
		created, version int64
	}{
		{"/etcd/k=", counted, 17, 3},
		{"/etcd/a/b=", "etcd v1 by ann", rev, 1},
		{"/etcd/=", counted, 17, 3},
		{"/etcd/%/foo=", counted, 17, 3},
		{"/etcd/a%3D%FF=", counted, 17, 3},
		{"/etcd/%2Ea/%2Fb=", counted, 17, 3},
		{"/etcd/" + long + "%/k=", counted, 17, 3},

		// These are no paths of keys.
		{"/app/k=", counted, rev, 1},
		{"/etcd/k", counted, rev, 1},
		{"/etcd/%/=", counted, rev, 1},
		{"/etcd/%/%2Fa=", counted, rev, 1},
		{"/etcd/a%41=", counted, rev, 1},
		{"/etcd/a%3d=", counted, rev, 1},
		{"/etcd/a%3=", counted, rev, 1},
		{"/etcd/.a=", counted, rev, 1},
		{"/etcd/a=b=", counted, rev, 1},
		{"/etcd/é=", counted, rev, 1},
		{"/etcd/" + long + "kkk=", counted, rev, 1},

		// The hash of /a begins with 6a, and that of /b with 98.
		{"/etcd/a=", "etcd #6 v2 c5 #9 v7 c8 l1 by ann", 5, 2},
		{"/etcd/b=", "etcd #6 v2 c5 #9 v7 c8 l1 by ann", 8, 7},
		{"/etcd/a=", "etcd #9 v7 c8 x by ann", rev, 1},
		{"/etcd/a=", "etcd v2 c5 #6 v3 by ann", 5, 2},

		// These are no messages of the port.
		{"/etcd/k=", "", rev, 1},
		{"/etcd/k=", "etcd v3 c17", rev, 1},
		{"/etcd/k=", "my etcd v3 c17 by ann", rev, 1},
		{"/etcd/k=", "etcd v3 c17 x by ann", rev, 1},
		{"/etcd/k=", "etcd v0 c17 by ann", rev, 1},
		{"/etcd/k=", "etcd v3 c0 by ann", rev, 1},
		{"/etcd/k=", "etcd v3 c101 by ann", rev, 1},
		{"/etcd/k=", "etcd v99999999999999999999 c100 by ann", rev, 1<<63 - 1},
	} {
		e := Version{Path: row.path, Rev: rev, Message: row.message}.Event()
		if created, version := e.counts(); created != row.created || version != row.version {
			t.Errorf("%s with %q: created %d, version %d; want %d, %d", row.path, row.message, created, version, row.created, row.version)
		}
	}
}

// TestHashCoversOldCounts checks that a node whose parser differs gets another hash at level 4.
func TestHashCoversOldCounts(t *testing.T) {
	r := newRig(t)
	r.must("/a=1")
	r.apply(Command{Kind: Write, Message: "etcd v3 c1 by ann", Ops: parseOps("/etcd/k=v")})
	r.system(LevelFile, "4")
	hashWith := func(version int64) uint64 {
		e, _ := r.s.Get("/etcd/k", 0)
		v := Version{Path: e.path, Rev: e.Rev, Time: e.Time, Last: true, Value: e.value, Message: e.Message(), Created: 2, Number: version}
		return v.Event().Hash()
	}
	if hash, _ := r.s.DirHash("/etcd"); hash != hashWith(1) || hash == hashWith(0) {
		t.Errorf("the hash is %x, want %x", hash, hashWith(1))
	}
}
