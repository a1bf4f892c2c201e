package etcdfile_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// TestPath pins the stored format.
func TestPath(t *testing.T) {
	for key, path := range map[string]string{
		"/service/db/leader": "/etcd/service/db/leader=", "foo": "/etcd/%/foo=", "/": "/etcd/=", "/a/": "/etcd/a/=", "//.x": "/etcd/%2F.x=",
		"/../%=*\x00é": "/etcd/%2E./%25%3D%2A%00%C3%A9=", "/" + strings.Repeat("x", 241): "/etcd/" + strings.Repeat("x", 240) + "%/x=",
	} {
		if got := etcdfile.Path([]byte(key)); got != path || string(etcdfile.Key(path)) != key {
			t.Errorf("%q has the path %s, want %s, which has the key %q", key, got, path, etcdfile.Key(path))
		}
	}
	for _, path := range []string{"/etcd/a", "/etcd/%/=", "/etcd/%61=", "/etcd/%zz=", "/etcd/a%=", "/other/a="} {
		if key := etcdfile.Key(path); key != nil {
			t.Errorf("%s has the key %q", path, key)
		}
	}
}

func FuzzPath(f *testing.F) {
	f.Add([]byte("/a//.b/%/ \xff"), []byte(strings.Repeat("\x00/", 200)))
	f.Fuzz(func(t *testing.T, prefix, rest []byte) {
		key := append(prefix[:len(prefix):len(prefix)], rest...)
		path := etcdfile.Path(key)
		if len(key) == 0 || len(path) > store.MaxPath {
			return
		}
		if err := store.CheckPath(path); err != nil || string(etcdfile.Key(path)) != string(key) || !strings.HasPrefix(path, etcdfile.Stem(prefix)) {
			t.Errorf("%q has the path %s: %v", key, path, err)
		}
	})
}

// TestKeyAcceptsOnlyPaths damages the paths of keys. The store's versions depend on which files
// are keys, so that must never change.
func TestKeyAcceptsOnlyPaths(t *testing.T) {
	parts := []string{"", "/", ".", "a", "=", "%", "%/", "%2F", "%2f", "%2E", "%61", "%00", "%0", "é", strings.Repeat("x", 238)}
	r := rand.New(rand.NewPCG(1, 1))
	for range 20_000 {
		key := []byte{"/a"[r.IntN(2)]}
		for range r.IntN(5) {
			key = append(key, parts[r.IntN(len(parts))]...)
		}
		path := etcdfile.Path(key)
		if got := etcdfile.Key(path); string(got) != string(key) {
			t.Fatalf("Key(%q) = %q, want %q", path, got, key)
		}
		from := len(path) - r.IntN(min(len(path), 12))
		to := min(from+r.IntN(3), len(path))
		path = path[:from] + parts[r.IntN(len(parts))] + path[to:]
		if got := etcdfile.PlainKey(path); got != "" && got != string(etcdfile.Key(path)) {
			t.Fatalf("PlainKey(%q) = %q, but its key is %q", path, got, etcdfile.Key(path))
		}
		if got := etcdfile.Key(path); got != nil && etcdfile.Path(got) != path {
			t.Fatalf("Key(%q) = %q, whose path is %q", path, got, etcdfile.Path(got))
		}
	}
}

func TestLeaseMessage(t *testing.T) {
	for want, leases := range map[string][]int64{
		"":                        {0, 0},
		"etcd l5f by ann":         {0x5f, 0x5f},
		"etcd #5 l1 #d l2 by ann": {1, 0, 2},
	} {
		var puts []etcdfile.Meta
		for i, id := range leases {
			puts = append(puts, etcdfile.Meta{Key: fmt.Append(nil, i), Version: 7, Created: 3, Lease: id})
		}
		message := etcdfile.LeaseMessage("ann", puts...)
		if message != want {
			t.Errorf("LeaseMessage of %v = %q, want %q", leases, message, want)
		}
		for _, put := range puts {
			if got := etcdfile.MetaOf(put.Key, message, 9).Lease; got != put.Lease {
				t.Errorf("%q gives the key %s the lease %d, want %d", message, put.Key, got, put.Lease)
			}
		}
	}
}

func TestMessage(t *testing.T) {
	if got := etcdfile.Message("patroni", etcdfile.Meta{Key: []byte("a"), Version: 3, Created: 17, Lease: 0x5f}); got != "etcd v3 c17 l5f by patroni" {
		t.Errorf("the message is %q", got)
	}
	var puts []etcdfile.Meta
	for i := range int64(128) {
		puts = append(puts, etcdfile.Meta{Key: fmt.Append(nil, i), Version: i + 1, Created: 1000 - i, Lease: -i})
	}
	message := etcdfile.Message("v9 by x", puts...)
	for _, want := range puts {
		if got := etcdfile.MetaOf(want.Key, message, 1000); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	for _, message := range []string{"", "etcd by ann", "etcd v2 c5", "etcd values changed by hand", "etcd v2 c99 l1 by a copy", "etcd v2 too by ann"} {
		if got := etcdfile.MetaOf(nil, message, 9); got.Version != 1 || got.Created != 9 || got.Lease != 0 {
			t.Errorf("%q: %+v, want a new key", message, got)
		}
	}
}
