package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/cluster"
)

// restoreBeside restores a copy of a running cluster. A client that can reach only
// the nodes of the wrong cluster must not be served by them.
func restoreBeside(x *scene) {
	file := x.backup()
	dir := filepath.Join(filepath.Dir(file), "beside")
	x.noError(os.Mkdir(dir, 0o755))
	x.addFault("restore", nil, "a copy is restored and runs beside the cluster")
	other := x.c.Beside(dir, func(n *cluster.Node) {
		status, out, err := x.c.RunOnce([]string{"restore", "--copy", "--from", file, "--name", n.Name, "--data-dir", n.DataDir()}, n.LogPath()+".restore")
		if status != 0 || err != nil {
			x.c.TB().Fatalf("restore a copy: status %d, %v:\n%s", status, err, out)
		}
	})
	there := other.Nodes()[0]
	own, copied := x.c.Client(), other.Client()
	set := func(cl *client.Client, value string) { x.must(cl.Set(x.ctx, companionDir+"/side", []byte(value))) }
	set(own, "living")
	set(copied, "copy")
	// These clients have addresses of both clusters, and the id of one of them.
	both := x.c.ClientOf(fmt.Sprintf("%s&ca=%s&cluster=%x", x.c.URI(), there.Addr(), own.ClusterID()))
	pinned := other.ClientOf(fmt.Sprintf("%s&ca=%s&cluster=%x", other.URI(), x.c.Nodes()[0].Addr(), copied.ClusterID()))
	x.checkRead(both, "living")
	x.checkRead(pinned, "copy")

	clientsCut(everyNode)(x)
	x.checkWrongCluster("living", both, there)
	x.heal()
	x.addFault("kill", nil, "kill -9 the copy")
	there.Kill()
	x.checkWrongCluster("copied", pinned, x.c.Nodes()[0])
	x.heal()
	x.checkRead(both, "living")
}

// checkRead checks which cluster serves a client.
func (x *scene) checkRead(cl *client.Client, want string) {
	f, err := cl.Get(x.ctx, companionDir+"/side")
	if err == nil && string(f.Value) != want {
		err = fmt.Errorf("a client of the %s cluster read the value of the other cluster: %q", want, f.Value)
	}
	x.addCheck("sides", err, "a client that knows both clusters reads from the %s cluster", want)
}

// checkWrongCluster checks that a client tries node n of the other cluster and is
// not served. Among the client's addresses, only n may belong to that cluster.
func (x *scene) checkWrongCluster(which string, cl *client.Client, n *cluster.Node) {
	var err error
	x.await("a client of the "+which+" cluster tries the other cluster", func() bool {
		ctx, cancel := context.WithTimeout(x.ctx, 300*time.Millisecond)
		defer cancel()
		_, err = cl.Get(ctx, companionDir+"/side", client.Local())
		return err == nil || errors.Is(err, client.ErrWrongCluster)
	})
	if err == nil {
		x.addCheck("other cluster refused", fmt.Errorf("a client of the %s cluster was served by %s of the other cluster", which, n.Addr()), "")
		return
	}
	x.addCheck("other cluster refused", nil, "a client of the %s cluster: %v", which, err)
}
