package failover_test

import (
	"context"
	"fmt"
	"log"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
)

// dial replaces client.Open(ctx, "/etc/web.key"). In its store, the group "orders" has a master.
func dial() session.Store {
	st := fakestore.New()
	master := failover.Register{State: failover.Running, Node: "a", Addr: "10.0.0.1:6379", Session: "agent-a"}
	st.Set("/redis/orders/master", string(master.Encode()))
	return st.Client()
}

// Wait until a group has a master that accepts writes, and print its address.
func Example() {
	ctx := context.Background()
	f, err := failover.Follow(ctx, dial(), "orders")
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close()
	v, err := f.Wait(ctx, func(v failover.View) bool {
		ok, _ := v.Serving()
		return ok
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(v.Register.Addr)
	// Output: 10.0.0.1:6379
}
