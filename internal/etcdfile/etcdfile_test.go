package etcdfile_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/etcdfile"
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
