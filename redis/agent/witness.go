package agent

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/sys/wait"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/replica"
)

// witness checks who answers at the address of the master on another host. The link of a
// replica is no measure of that: if packets are dropped, it stays up for a minute. Only the
// goroutine of run uses witness, except for saw.
type witness struct {
	*env
	conn *replica.Conn // to the master, or nil
	last atomic.Pointer[sighting]
}

// sighting describes the master of an epoch, as a witness sees it.
type sighting struct {
	epoch    int64
	occupant policy.Occupant
	silent   bool // nobody has answered for too long
}

// saw returns the last sighting of an epoch's master.
func (w *witness) saw(epoch int64) sighting {
	if s := w.last.Load(); s != nil && s.epoch == epoch {
		return *s
	}
	return sighting{epoch: epoch}
}

// run asks the master for its run id until ctx is done.
func (w *witness) run(ctx context.Context) {
	defer w.disconnect()
	var epoch int64
	var heard time.Time
	for ctx.Err() == nil {
		v := w.f.View()
		if v.Epoch != epoch {
			epoch = v.Epoch
			heard = time.Now()
			w.disconnect()
		}
		if r := &v.Register; r.Writable() && r.Node != w.cfg.Name {
			runID, err := w.ask(ctx, r.Addr)
			if answered(err) {
				heard = time.Now()
			}
			s := w.saw(epoch)
			s.occupant = occupant(s.occupant, runID == r.RunID, err)
			s.silent = time.Since(heard) >= max(unreachableAfter, v.Conf.TTL())
			w.report(s)
		}
		_ = sleep.For(ctx, checkEvery)
	}
}

func (w *witness) report(s sighting) {
	if s != w.saw(s.epoch) {
		w.last.Store(&s)
		w.wake()
	}
}

// occupant judges the result of ask. A master that is slow, or refuses the agent's login, still
// accepts the connection. Its replicas must keep trying, or they might never complete their handshake.
func occupant(before policy.Occupant, isMaster bool, err error) policy.Occupant {
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case op != nil && op.Op == "dial":
		return policy.Nobody
	case err != nil:
		return before
	case isMaster:
		return policy.TheMaster
	}
	return policy.Stranger
}

// answered reports whether a server has answered ask. One that rejects the agent's password or
// certificate has answered too.
func answered(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op == "remote error" // an alert of TLS
	}
	return err == nil || !wait.TimedOut(err) && !errors.Is(err, io.EOF)
}

// ask returns the run id of the server at addr.
func (w *witness) ask(ctx context.Context, addr string) (runID string, err error) {
	ctx, cancel := context.WithTimeout(ctx, witnessLimit)
	defer cancel()
	if w.conn == nil {
		target := w.redis.target
		target.Addr = addr
		if w.conn, err = replica.Open(ctx, target); err != nil {
			return "", err
		}
	}
	text, err := w.conn.Do(ctx, "INFO", "server")
	if err != nil && !errors.Is(err, replica.ErrRefused) {
		w.disconnect()
	}
	return parseInfo(text)["run_id"], err
}

func (w *witness) disconnect() {
	if w.conn != nil {
		w.conn.Close()
		w.conn = nil
	}
}
