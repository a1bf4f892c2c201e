package failover

import (
	"strconv"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestFactShutdown: A master that is shut down asks its replicas for an
// acknowledgement, pauses writes and reports shutdown_in_milliseconds. It waits for
// a simulated replica that acknowledges offset 0. Meanwhile it can become a replica
// without losing that connection. When the connection closes, it exits.
func TestFactShutdown(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	a, b, _ := trio(t, "shutdown-timeout 3600")
	set(t, a, "k", 10)
	p := attach(t, a)
	ack(t, p)
	w := a.Conn()
	w.Send("SHUTDOWN")
	words, err := p.Receive()
	for err == nil && !strings.Contains(words, "GETACK") {
		words, err = p.Receive()
	}
	if err != nil {
		t.Fatal(err)
	}
	if a.Section("server")["shutdown_in_milliseconds"] == "" {
		t.Error("the shutdown is not reported")
	}
	at := strconv.FormatInt(a.Offset(), 10)
	testbed.Eventually(t, testbed.RecoverLimit, "the replica has everything", func() (bool, string) {
		s := strconv.FormatInt(b.Offset(), 10)
		return s == at, s + " of " + at
	})
	a.Freeze()
	if i := a.Section("replication"); i["role"] != "slave" || i["connected_slaves"] == "0" {
		t.Errorf("after REPLICAOF: %v", i)
	}
	b.Master()
	p.Close()
	testbed.Eventually(t, testbed.RecoverLimit, "the server has exited", func() (bool, string) { return !a.Running(), "" })
}
