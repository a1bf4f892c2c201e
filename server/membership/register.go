package membership

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"maps"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/internal/format/nodeauthor"
	"github.com/doozer-store/doozer/internal/sys/memory"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// registerRetry is the delay after a failed attempt of register. Joins and rejoins use it too.
// registerEvery is the interval between checks without a notification. These checks
// are needed if a leader loses its role before it can write its settings.
const (
	registerRetry = 200 * time.Millisecond
	registerEvery = 30 * time.Second
)

// registrar writes this node's files in /ctl. On the leader, it also writes the
// cluster's files.
type registrar struct {
	*Member
	wake chan struct{} // wakes run

	// setUpSince is the time of this node's first attempt to set up the cluster. Only
	// the goroutine of run uses it.
	setUpSince time.Time
}

// run keeps this node's files in /ctl up to date and, on the leader, those of
// the cluster. A write by the previous process of this node may still be applied
// after the first check, so run checks again whenever the files change. It
// returns when ctx is done.
func (r *registrar) run(ctx context.Context) {
	for {
		wait := registerEvery
		if err := r.register(ctx); err != nil {
			wait = registerRetry
			if errors.Is(err, store.ErrBadRequest) { // another attempt would fail too
				r.log.Error("can't write the settings of the cluster", "err", err)
				wait = registerEvery
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		case <-r.wake:
		}
	}
}

func (r *registrar) register(ctx context.Context) error {
	switch leader := r.consensus.Leader(); {
	case leader == 0:
		return errors.New("no leader")
	case leader != r.id.ID:
		return r.publish(ctx, r.ownFiles())
	case !r.hasID():
		return r.setUp(ctx)
	case !r.IsSetUp():
		return r.raiseLevel(ctx)
	}
	if err := r.configure(ctx); err != nil {
		return err
	}
	want := r.ownFiles()
	maps.Copy(want, r.clusterFiles())
	return r.publish(ctx, want)
}

// ownFiles returns the values that this node's files should have, by path.
func (r *registrar) ownFiles() map[string]string {
	want := map[string]string{
		ctl.Path(r.id.ID, "name"):          r.id.Name,
		ctl.Path(r.id.ID, "addr"):          r.cfg.Addrs.Advertise,
		ctl.Path(r.id.ID, "peer-addr"):     r.cfg.Addrs.PeerAdvertise,
		ctl.Path(r.id.ID, "version"):       r.cfg.Version,
		ctl.Path(r.id.ID, "incarnation"):   r.id.Incarnation,
		ctl.Path(r.id.ID, ctl.SpeaksField): strconv.Itoa(NewestLevel),
		ctl.Path(r.id.ID, flagsField):      r.ownFlags().encode(),
	}
	for field, addr := range map[string]string{"web": r.cfg.Addrs.Web, "etcd": r.cfg.Addrs.Etcd} {
		if _, ok := r.readFile(ctl.Path(r.id.ID, field)); ok || addr != "" {
			want[ctl.Path(r.id.ID, field)] = addr
		}
	}
	if rev := r.runs.Purged(); rev > 0 {
		want[ctl.Path(r.id.ID, ctl.PurgedField)] = strconv.FormatInt(rev, 10)
	}
	if bytes := memory.Usable(); bytes > 0 {
		want[ctl.Path(r.id.ID, ctl.MemoryField)] = strconv.FormatInt(bytes, 10)
	}
	return want
}

// IsPublished reports whether this node's files in /ctl are up to date.
func (m *Member) IsPublished() bool {
	for path, want := range m.registrar.ownFiles() {
		if value, ok := m.readFile(path); !ok || value != want {
			return false
		}
	}
	return true
}

// clusterFiles returns the values that the cluster's files should have, by path.
func (r *registrar) clusterFiles() map[string]string {
	c := r.settings()
	want := map[string]string{
		idFile:               hex.EncodeToString(c.ClusterID[:]),
		"/ctl/cluster/epoch": strconv.FormatUint(c.Epoch, 10),
	}
	r.machine.View(func(st *store.Store) {
		if usage := st.Usage(); usage != nil {
			want[ctl.UsageFile] = ctl.UsageText(usage)
		}
	})
	return want
}

// raiseLevel brings a new cluster, or one with old data, to the level at which nodes serve. The
// raise may increase the size limits of directories, by an amount that depends on their content. So
// raiseLevel first waits until this node has applied all writes.
func (r *registrar) raiseLevel(ctx context.Context) error {
	caughtUp := make(chan error, 1)
	r.consensus.ReadIndex(time.Now().Add(proposeTimeout), func(err error) { caughtUp <- err })
	select {
	case err := <-caughtUp:
		if err != nil {
			return err
		}
		return r.submit(ctx, nodeauthor.Of(r.id.Name), ctl.RaiseToServed)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// configure proposes the store's settings if they have changed. They come from the
// flags of all nodes and from the files in /ctl/cluster. A new cluster also gets its id.
func (r *registrar) configure(ctx context.Context) error {
	now := r.settings()
	want := now
	if want.ClusterID == [16]byte{} {
		_, _ = rand.Read(want.ClusterID[:]) // never fails
		want.Epoch = 1
	}
	r.machine.View(func(st *store.Store) {
		applyFlags(&want, r.allFlags(st))
		ctl.SetSizes(st, &want)
		want.MaxClients = ctl.MaxClients(st)
	})
	if want == now {
		return nil
	}
	if now.Epoch > 0 && want.History < now.History {
		r.log.Warn("shortening the history, as the flags of all nodes ask", "revs", want.History, "was", now.History)
	}
	return r.propose(ctx, &store.Command{Kind: store.Configure, Config: &want})
}

// publish writes the files that differ from want in a single transaction. It writes
// nothing unless this node is a member: a joining node lacks data, so clients should
// not find its address yet.
func (r *registrar) publish(ctx context.Context, want map[string]string) error {
	return r.submit(ctx, nodeauthor.Of(r.id.Name), func(st *store.Store) *store.Command {
		m := r.consensus.Members() // at least as new as st
		if !ctl.IsMember(m, r.id.ID) {
			return &store.Command{}
		}
		return ctl.RegisterCommand(st, m, r.id.ID, want)
	})
}

// NewestLevel is the newest level that this program supports. A level is a single
// number for all formats on disk, in the log and between nodes, and for their
// meaning. Nodes write in the format of the cluster's level. An operator raises the
// level when all nodes support the next one; until then, each node can return to
// the previous version. To introduce a format, increase store.NewestLevel, and write
// the format only from that level on.
const NewestLevel = store.NewestLevel

// logMove logs changes of the addresses that this node advertises.
func (m *Member) logMove() {
	for _, a := range []struct{ field, now, who, flag string }{
		{"addr", m.cfg.Addrs.Advertise, "clients", "--advertise"}, {"peer-addr", m.cfg.Addrs.PeerAdvertise, "the other nodes", "--peer-advertise"},
	} {
		if was, ok := m.readFile(ctl.Path(m.id.ID, a.field)); ok && was != a.now {
			m.log.Info("the address for "+a.who+" has changed; if the new one is wrong, add "+a.flag+" HOST:PORT", "now", a.now, "was", was)
		}
	}
}
