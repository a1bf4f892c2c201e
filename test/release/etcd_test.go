package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/drill/testbed"
	etcdpb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

const (
	// etcdDataFile contains the data of a node whose etcd port has keys and leases.
	etcdDataFile = "etcd.tar.gz"
	// etcdKeysFile lists those keys and leases, as the release reported them.
	etcdKeysFile = "etcd.txt"
)

// recordEtcd creates etcdDataFile and etcdKeysFile with the programs of a release.
func recordEtcd(t *testing.T, release string, old programs) {
	dir := t.TempDir()
	n := startEtcd(t, old, dir)
	for lease := int64(1); lease <= 3; lease++ {
		if _, err := n.leases.LeaseGrant(testContext(t), &etcdpb.LeaseGrantRequest{ID: lease, TTL: lease * 3600}); err != nil {
			t.Fatalf("grant lease %d: %v", lease, err)
		}
	}
	for i, key := range []string{"/app", "/app/", "/app/limit", "plain", "/100%", "/配置", "\x00\xff", "/again"} {
		for range i + 1 {
			n.put(t, key, 0)
		}
	}
	if _, err := n.kv.DeleteRange(testContext(t), &etcdpb.DeleteRangeRequest{Key: []byte("/again")}); err != nil {
		t.Fatalf("delete /again: %v", err)
	}
	n.put(t, "/again", 0)
	n.put(t, "/leased/once", 1)
	n.put(t, "/leased/twice", 1)
	n.put(t, "/leased/twice", 1)
	n.put(t, "/moved", 1)
	n.put(t, "/moved", 2)
	n.put(t, "/detached", 1)
	n.put(t, "/detached", 0)
	if err := os.WriteFile(filepath.Join(release, etcdKeysFile), []byte(n.describe(t)), 0o666); err != nil {
		t.Fatal(err)
	}
	n.Kill()
	packFiles(t, filepath.Join(release, etcdDataFile), dir, "a")
}

// TestEtcdKeys checks that the keys of each release keep their revisions, versions and
// leases, and that these still work.
func TestEtcdKeys(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return
	}
	now := buildCurrent(t)
	for _, release := range releasesWith(t, etcdDataFile) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			want, err := os.ReadFile(filepath.Join(release, etcdKeysFile))
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			unpack(t, filepath.Join(release, etcdDataFile), dir)
			n := startEtcd(t, now, dir)
			if got := n.describe(t); got != string(want) {
				t.Errorf("the keys and leases are\n%swant\n%s", got, want)
			}

			n.put(t, "/app/limit", 0)
			if _, err := n.leases.LeaseRevoke(testContext(t), &etcdpb.LeaseRevokeRequest{ID: 1}); err != nil {
				t.Fatalf("revoke lease 1: %v", err)
			}
			got := n.describe(t)
			for text, want := range map[string]bool{`"/app/limit" version 4`: true, "/moved": true, "/detached": true, "/leased/": false} {
				if strings.Contains(got, text) != want {
					t.Errorf("after a put and the end of lease 1, %s is listed: %t, want %t\n%s", text, !want, want, got)
				}
			}
		})
	}
}

// etcdNode is a node with an etcd port, and clients of that port.
type etcdNode struct {
	*testbed.Process
	addr   string // for doozer's clients
	kv     etcdpb.KVClient
	leases etcdpb.LeaseClient
}

// startEtcd starts a node with its data in dir/a, and returns when it serves.
func startEtcd(t *testing.T, p programs, dir string) *etcdNode {
	t.Helper()
	addr := loopback.Addr(t)
	port := loopback.Addr(t)
	log := filepath.Join(dir, "log")
	process, err := testbed.StartProcess(log, p.doozerd, "--name", "a", "--data-dir", filepath.Join(dir, "a"),
		"--listen", addr, "--peer-listen", loopback.Addr(t), "--web", "false", "--etcd", port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	testbed.Eventually(t, readLimit, "the node serves", func() (bool, string) {
		return play(t, addr, p, "doozer get /ctl/cluster/level --timeout 1s").status == 0, testbed.Tail(log, 5)
	})
	conn, err := grpc.NewClient(port, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &etcdNode{process, addr, etcdpb.NewKVClient(conn), etcdpb.NewLeaseClient(conn)}
}

func (n *etcdNode) put(t *testing.T, key string, lease int64) {
	t.Helper()
	req := &etcdpb.PutRequest{Key: []byte(key), Value: []byte("of " + key), Lease: lease}
	if _, err := n.kv.Put(testContext(t), req, grpc.WaitForReady(true)); err != nil {
		t.Fatalf("put %q: %v", key, err)
	}
}

// describe returns a line for each key, each lease, and each key of a lease.
func (n *etcdNode) describe(t *testing.T) string {
	t.Helper()
	ctx := testContext(t)
	keys, err := n.kv.Range(ctx, &etcdpb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}, grpc.WaitForReady(true))
	if err != nil {
		t.Fatalf("list the keys: %v", err)
	}
	var lines []string
	for _, kv := range keys.Kvs {
		lines = append(lines, fmt.Sprintf("key %q version %d created %d modified %d lease %d value %q\n",
			kv.Key, kv.Version, kv.CreateRevision, kv.ModRevision, kv.Lease, kv.Value))
	}
	leases, err := n.leases.LeaseLeases(ctx, &etcdpb.LeaseLeasesRequest{})
	if err != nil {
		t.Fatalf("list the leases: %v", err)
	}
	for _, l := range leases.Leases {
		lease, err := n.leases.LeaseTimeToLive(ctx, &etcdpb.LeaseTimeToLiveRequest{ID: l.ID, Keys: true})
		if err != nil {
			t.Fatalf("read lease %d: %v", l.ID, err)
		}
		lines = append(lines, fmt.Sprintf("lease %d ttl %d\n", l.ID, lease.GrantedTTL))
		for _, key := range lease.Keys {
			lines = append(lines, fmt.Sprintf("lease %d has %q\n", l.ID, key))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}
