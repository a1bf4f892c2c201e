package httpsession

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/internal/owned"
	"github.com/doozer-store/doozer/client/registry"
)

// addrs returns the addresses of the service web. It reads the files, because a
// request would start a reaper.
func addrs(st *fakestore.Store) string {
	var list []string
	for _, in := range registry.Instances(st.Files("/service/web/*")) {
		list = append(list, in.Addr)
	}
	return fmt.Sprint(list)
}

// join registers a live program as h:port.
func (n *node) join(t *testing.T, port int) (kill func()) {
	t.Helper()
	id, kill := n.live(t)
	n.want(t, 200, `PUT /v1/services/web {"session":%q,"addr":"h:%d"}`, id, port)
	return kill
}

func TestJoinAndLeave(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		id := n.open(t)
		if _, err := registry.Join(t.Context(), goSession(t, st), "web", registry.Instance{Addr: "h:2"}); err != nil {
			t.Fatal(err)
		}
		path := n.want(t, 200, `PUT /v1/services/web {"session":%q,"addr":"h:1","meta":{"zone":"a"}}`, id).Path
		list := n.want(t, 200, "GET /v1/services/web").Instances
		if len(list) != 2 || list[0].Path != path || list[0].Meta["zone"] != "a" || list[1].Addr != "h:2" {
			t.Errorf("%+v", list)
		}
		for range 2 {
			n.want(t, 200, "DELETE /v1/services/web?session=%s", id)
		}
		if got := addrs(st); got != "[h:2]" {
			t.Error(got)
		}
	})
}

// Each program uses another node. Whichever of them dies, a node removes it.
func TestDeadInstances(t *testing.T) {
	for dead, want := range []string{"[h:2 h:3]", "[h:1 h:3]", "[h:1 h:2]"} {
		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
			var nodes []*node
			var kills []func()
			for i := range 3 {
				nodes = append(nodes, startNode(t, st))
				kills = append(kills, nodes[i].join(t, i+1))
			}
			time.Sleep(10 * taskLinger)
			kills[dead]()
			nodes[dead].Close()
			synctest.Sleep(ttl + ttl/4)
			if got := addrs(st); got != want {
				t.Errorf("%s remain, want %s", got, want)
			}
		})
	}
}

// A node removes the last instance too, and then stops its reaper.
func TestLastInstance(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		n := startNode(t, st)
		n.join(t, 1)()
		synctest.Sleep(ttl + time.Second)
		if got := addrs(st); got != "[]" {
			t.Errorf("%s remain", got)
		}
		synctest.Sleep(2 * taskLinger)
		n.instanceReapers.mu.Lock()
		defer n.instanceReapers.mu.Unlock()
		if len(n.instanceReapers.running) > 0 {
			t.Errorf("%d reapers run", len(n.instanceReapers.running))
		}
	})
}

// If most programs lose their connection, the nodes together remove only about a
// third of them at first.
func TestManyDeadInstances(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		nodes := []*node{startNode(t, st), startNode(t, st), startNode(t, st)}
		nodes[0].join(t, 1)
		for i := 2; i <= 12; i++ {
			nodes[i%3].join(t, i)()
		}
		synctest.Sleep(owned.RemovalWindow)
		if left := len(st.Files("/service/web/*")); left != 7 && left != 8 { // a removal in progress may count twice
			t.Errorf("%d of 12 remain", left)
		}
		synctest.Sleep(10 * owned.RemovalWindow)
		if got := addrs(st); got != "[h:1]" {
			t.Errorf("%s remain", got)
		}
	})
}
