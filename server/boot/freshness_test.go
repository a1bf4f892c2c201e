package boot

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// TestLocalReadAfterRestart starts each node alone, an hour after an orderly stop. It must
// have the last write, and must not claim that it is up to date.
func TestLocalReadAfterRestart(t *testing.T) {
	simulate(t, func(t *testing.T, c *testCluster) {
		names := []string{"a", "b", "c"}
		c.start(names...)
		c.ready()
		c.set("a", "/x", "last")
		synctest.Sleep(time.Minute)
		for _, name := range names {
			for call, age := range c.localAges(name, "last") {
				if age >= time.Second {
					t.Errorf("%s at the idle node %s: age %v, want less than 1s", call, name, age)
				}
			}
		}
		StopAll(t.Context(), []*Node{c.nodes["a"], c.nodes["b"], c.nodes["c"]})
		time.Sleep(time.Hour)
		for _, name := range names {
			c.start(name)
			for call, age := range c.localAges(name, "last") {
				if age < time.Hour {
					t.Errorf("%s at the restarted node %s: age %v, want at least 1h", call, name, age)
				}
			}
			c.stop(name)
		}
	})
}

// localAges reads /x at a node in each way, and returns the ages by the name of the call.
func (c *testCluster) localAges(name, want string) map[string]time.Duration {
	c.t.Helper()
	ctx := c.t.Context()
	ages := map[string]time.Duration{}
	served := func(call string) client.ReadOption {
		return client.Served(func(h client.Header) { ages[call] = h.Age })
	}
	db := c.open("doozer:?stay=named&ca=" + c.nodes[name].Addr())
	defer db.Close()
	if f, err := db.Get(ctx, "/x", client.Local(), served("Get")); err != nil || string(f.Value) != want {
		c.t.Errorf("local Get at %s: %q, %v; want %q", name, f.Value, err, want)
	}
	conn := c.conn(c.nodes[name])
	defer conn.Close()
	rpc := doozerpb.NewDoozerClient(conn)
	add := func(r interface{ GetHeader() *doozerpb.Header }, err error) {
		if err != nil {
			c.t.Fatalf("local %T at %s: %v", r, name, err)
		}
		ages[fmt.Sprintf("%T", r)] = time.Duration(r.GetHeader().GetAgeMs()) * time.Millisecond
	}
	add(rpc.Get(ctx, &doozerpb.GetRequest{Path: "/x", Local: true}))
	add(rpc.Stat(ctx, &doozerpb.StatRequest{Path: "/x", Local: true}))
	add(rpc.Rev(ctx, &doozerpb.RevRequest{Local: true}))
	list, err := rpc.List(ctx, &doozerpb.ListRequest{Glob: "/x", Local: true})
	if err != nil {
		c.t.Fatal(err)
	}
	add(list.Recv())
	log, err := rpc.Log(ctx, &doozerpb.LogRequest{Glob: "/x", Local: true})
	if err != nil {
		c.t.Fatal(err)
	}
	add(log.Recv())
	return ages
}
