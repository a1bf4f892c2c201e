package membership

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/internal/sys/memnet"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/ports"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// newMember returns a Member that is not opened. It uses TCP.
func newMember() *Member {
	log := slog.New(slog.DiscardHandler)
	counter := func(string) prometheus.Counter { return prometheus.NewCounter(prometheus.CounterOpts{}) }
	return &Member{log: log, cfg: Config{Logger: log, Network: ports.Network{Refused: counter, Log: log}}}
}

// openPort opens a client port on loopback.
func openPort(t *testing.T, m *Member) *ports.Port {
	t.Helper()
	lis := must(m.cfg.Network.Open(ports.Client, "127.0.0.1:0"))
	t.Cleanup(func() { _ = lis.Close() })
	return lis
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// withMember calls f, in simulated time, with node a of the founded cluster of a, b and
// c. The node is not started, and its state is empty. So only the test changes it.
func withMember(t *testing.T, f func(*testing.T, *Member)) {
	synctest.Test(t, func(t *testing.T) {
		cfg := newMember().cfg
		cfg.Name = "a"
		cfg.DataDir = t.TempDir()
		cfg.Cluster = "a=127.9.9.1:8056,b=127.9.9.2:8056,c=127.9.9.3:8056"
		cfg.Addrs = &address.NodeAddrs{Advertise: "127.9.9.1:8046", PeerAdvertise: "127.9.9.1:8056"}
		cfg.Network.Custom = memnet.Ports{Net: new(memnet.Net)}
		cfg.Clock = time.Now
		cfg.SwapAfter = time.Second
		cfg.Fail = func(err error) { t.Errorf("the node fails: %v", err) }
		m := must(Open(cfg))

		db := must(checkpoint.Open(filepath.Join(cfg.DataDir, datadir.StateFile), checkpoint.Options{}))
		defer db.Close()
		first := consensus.Bootstrap(m.id.Voters())
		empty := func(put func(k, v []byte) error, _ func(k []byte) error) error { return store.New().Snapshot(put) }
		if err := errors.Join(db.Commit(checkpoint.Meta(first), empty), m.BeginRun(m.id.Voters(), true)); err != nil {
			t.Fatal(err)
		}
		log := must(wal.Open(wal.Options{Dir: filepath.Join(cfg.DataDir, datadir.LogDir), BootstrapID: m.id.BootstrapID(), Node: m.id.ID}))
		defer log.Close()
		m.machine = must(state.New(state.Config{DB: state.DiskDB{DB: db}}))
		defer must(m.Connect(must(cfg.Network.Open(ports.Peer, cfg.Addrs.PeerAdvertise)))).Close()
		m.Attach(must(consensus.Open(consensus.Config{
			ID:        m.id.ID,
			Nonce:     1,
			State:     first,
			Log:       log,
			Transport: m.RaftTransport(),
			Machine:   m.machine,
			WallClock: func() int64 { return 1 },
		})))
		defer m.consensus.Stop()
		f(t, m)
	})
}

// apply changes the state of m without a log entry.
func (m *Member) apply(cmd *store.Command) {
	var index uint64
	m.machine.View(func(st *store.Store) { index = st.Index() })
	m.machine.Apply(index+2, 0, [][]byte{cmd.Append(nil)}, make([]any, 1))
}

// write writes a file in /ctl, like apply.
func (m *Member) write(path, value string) {
	m.apply(&store.Command{Kind: store.System, Ops: []store.Op{{Path: path, Value: []byte(value)}}})
}

// TestNotAdded checks the status of an admitted node to which the leader has not
// sent anything yet.
func TestNotAdded(t *testing.T) {
	withMember(t, func(t *testing.T, a *Member) {
		d := &Member{id: &datadir.Identity{ID: 4, First: []uint64{1, 2, 3}}, consensus: a.consensus, transport: a.transport, founding: a.founding}
		if why := d.NotReady(); why != notStandbyYet {
			t.Errorf("%q", why)
		}
		d.id.ID = 1
		if why := d.NotReady(); why != "" {
			t.Errorf("a member: %q", why)
		}
	})
}

// TestRemovedNodeStaysOut checks that neither the files of a removed node nor a late
// report of its address bring it back, or give its key the rights of a node.
func TestRemovedNodeStaysOut(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		m.write(ctl.Path(4, "role"), ctl.Standby)
		if v := m.controllerLoop.read(); len(v.Nodes) > 0 {
			t.Errorf("the controller considers %+v", v.Nodes)
		}
		m.apply(&store.Command{Kind: store.System, Ops: []store.Op{{Path: ctl.Path(4, "role"), Del: true}}})
		m.write(ctl.LastIDFile, "4")
		m.write(ctl.Path(1, "incarnation"), m.id.Incarnation)

		m.updatePeer(4, "d", "127.9.9.4:8056")
		if len(m.roster.Find("d")) == 0 || m.HasNode("d") || !m.HasNode("b") {
			t.Errorf("with d in the roster, d is a node: %v, b is: %v", m.HasNode("d"), m.HasNode("b"))
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go m.followNodes(ctx)
		for range 2 {
			synctest.Wait()
			if len(m.roster.Find("d")) > 0 {
				t.Fatal("d is still in the roster")
			}
			m.updatePeer(4, "d", "127.9.9.4:8056")
		}
		synctest.Wait()
	})
}
