package etcd_test

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

func (e *caller) awaitDeletion(key string) {
	e.Helper()
	poll.Until(e.T, "the deletion of "+key, func() bool { return e.get(key) == nil })
}

// TestExpiry checks that a lease ends a TTL after its last keep-alive, or after an outage.
func TestExpiry(t *testing.T) {
	run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		const ttl = 3 * time.Second
		for _, test := range []struct {
			name string
			then func(id int64)
		}{
			{"keep-alives at another port", func(id int64) {
				other := dial(t, c, c.Nodes()[1], nil)
				for range 5 {
					time.Sleep(ttl / 3)
					other.json("/v3/lease/keepalive", fmt.Sprintf(`{"ID":"%d"}`, id), 200, `"TTL":"3"`)
				}
				changes := 0
				for _, err := range c.Client().Log(t.Context(), etcdfile.Lease(id)) {
					changes += must(1, err)
				}
				if changes != 2 {
					t.Errorf("the history has %d changes of the lease, want its first and its last", changes)
				}
			}},
			{"an outage", func(int64) {
				c.Nodes()[0].Isolate()
				c.Nodes()[1].Isolate()
				time.Sleep(3 * ttl)
				c.Heal()
			}},
		} {
			id := e.grant(3)
			e.mustPut("/a", "", id)
			test.then(id)
			began := time.Now()
			e.awaitDeletion("/a")
			if took := time.Since(began); took < ttl || took > 3*ttl {
				t.Errorf("%s: the lease has ended after %v", test.name, took)
			}
		}
	})
}

// TestEditsByHand changes keys and the port's own files with doozer's client.
func TestEditsByHand(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		db := c.Client()
		ctx := t.Context()
		leased := func(key string) int64 {
			id := e.grant(1000)
			e.mustPut(key, "", id)
			return id
		}

		id := leased("/edited")
		created := e.get("/edited").CreateRevision
		rev := must(db.Set(ctx, "/etcd/edited=", []byte("new"), client.Message("etcd values fixed by hand")))
		if keys := must(e.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})).Keys; len(keys) != 0 {
			t.Errorf("the lease still has %q", keys)
		}
		e.wants("revoking the former lease of a key", e.revoke(id), nil)
		if kv := e.get("/edited"); kv.GetVersion() != 2 || kv.CreateRevision != created || kv.ModRevision != rev || kv.Lease != 0 {
			t.Errorf("an edited key: %v", kv)
		}

		must(db.Del(ctx, etcdfile.LeasedKey(leased("/unlisted"), []byte("/unlisted"))))
		e.wants("a key that its lease doesn't list", e.put("/unlisted", "", 0), nil)

		// A port that dies during a revocation leaves the same state.
		id = leased("/found")
		must(db.Del(ctx, etcdfile.Lease(id)))
		e.wants("granting a half-revoked lease", errOf(e.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 1000})), nil)
		if kv := e.get("/found"); kv != nil {
			t.Errorf("a new lease has inherited %v", kv)
		}
		must(db.Del(ctx, etcdfile.Lease(leased("/noticed"))))
		e.awaitDeletion("/noticed")
		must(db.Del(ctx, etcdfile.Lease(leased("/restarted"))))
		c.Nodes()[0].Restart()
		c.Nodes()[0].WaitReady()
		e = dial(t, c, c.Nodes()[0], nil)
		e.awaitDeletion("/restarted")

		must(db.Set(ctx, etcdfile.Compacted, []byte("1000000")))
		e.wants("a read after an impossible compaction", errOf(e.Range(ctx, &pb.RangeRequest{Key: []byte("/a"), Revision: must(db.Rev(ctx))})), nil)

		must(db.Set(ctx, "/etcd/dir/notes", nil))
		if n := must(e.Range(ctx, below("/dir"))).Count; n != 0 || e.get("/dir/notes/a") != nil {
			t.Errorf("a file that is no key counts as %d keys", n)
		}
		e.wants("a key below that file", e.put("/dir/notes/a", "", 0), status.Error(codes.FailedPrecondition, ""))
		e.wants("an unknown lease", e.revoke(1), rpctypes.ErrGRPCLeaseNotFound)
	})
}

// TestElections calls the Lock and Election services.
func TestElections(t *testing.T) {
	run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		for id := range int64(4) {
			must(e.LeaseGrant(e.ctx, &pb.LeaseGrantRequest{ID: id + 1, TTL: 1000}))
		}
		waiting := func(path, body string, code int, want string) <-chan struct{} {
			done := make(chan struct{})
			go func() {
				defer close(done)
				e.json(path, body, code, want)
			}()
			time.Sleep(10 * time.Second) // longer than other requests may take
			select {
			case <-done:
				t.Fatalf("%s %s has not waited", path, body)
			default:
			}
			return done
		}
		e.json("/v3/lock/lock", `{"name":<m>,"lease":1}`, 200, `"key":<m/1>`)
		impatient := dial(t, c, c.Nodes()[0], nil)
		impatient.http.Timeout = time.Second
		if _, err := impatient.http.Post(e.url+"/v3/lock/lock", "", reader(`{"name":<m>,"lease":4}`)); err == nil {
			t.Fatal("a lock has two holders")
		}
		e.awaitDeletion("m/4")
		expired := waiting("/v3/lock/lock", `{"name":<m>,"lease":4}`, 500, "session is expired")
		second := waiting("/v3/lock/lock", `{"name":<m>,"lease":2}`, 200, `"key":<m/2>`)
		e.wants("revoke", e.revoke(4), nil)
		e.json("/v3/lock/unlock", `{"key":<m/1>}`, 200, "header")
		<-expired
		<-second
		e.json("/v3/lock/lock", `{"name":<no lease>}`, 200, "key")

		e.json("/v3/election/leader", `{"name":<e>}`, 500, "election: no leader")
		first := `{"leader":` + string(e.json("/v3/election/campaign", `{"name":<e>,"lease":1,"value":<a>}`, 200, `"key":<e/1>`)["leader"])
		next := e.lines("/v3/election/observe", `{"name":<e>}`)
		second = waiting("/v3/election/campaign", `{"name":<e>,"lease":3,"value":<c>}`, 200, `"key":<e/3>`)
		e.json("/v3/election/proclaim", first+`,"value":<b>}`, 200, "header")
		e.json("/v3/election/resign", first+`}`, 200, "header")
		<-second
		e.json("/v3/election/proclaim", first+`,"value":<late>}`, 500, "election: not leader")
		e.json("/v3/election/leader", `{"name":<e>}`, 200, `"value":<c>`)
		for _, value := range []string{"<a>", "<b>", "<c>"} {
			next(`"value":` + value)
		}

		// Over gRPC, a PutRequest has the key in the same field as an UnlockRequest.
		var res pb.PutResponse
		err := e.conn.Invoke(e.ctx, "/v3lockpb.Lock/Unlock", &pb.PutRequest{Key: []byte("m/2")}, &res)
		if err != nil || res.Header.GetRevision() == 0 || e.get("m/2") != nil {
			t.Errorf("Unlock: %v, %v", &res, err)
		}
	})
}
