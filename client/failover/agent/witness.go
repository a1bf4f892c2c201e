package agent

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/internal/wait"
	"github.com/doozer-store/doozer/client/failover/replica"
	"github.com/doozer-store/doozer/internal/sleep"
)

// witness checks that the master on another host answers at the address that clients use.
// The link of a replica is no measure of that: if packets are dropped, it stays up for a
// minute. Only the goroutine of run uses witness, except for misses.
type witness struct {
	*env
	conn   *replica.Conn // to the master, or nil
	missed atomic.Int64  // the epoch whose master does not answer, or zero
}

// misses reports whether the master of an epoch has been silent for too long.
func (w *witness) misses(epoch int64) bool { return epoch != 0 && w.missed.Load() == epoch }

// run pings the master until ctx is done.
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
		switch r := &v.Register; {
		case r.State != failover.Running, r.Node == w.cfg.Name:
		case w.reaches(ctx, r.Addr):
			heard = time.Now()
			w.report(0)
		case time.Since(heard) >= max(unreachableAfter, v.Conf.TTL()):
			w.report(epoch)
		}
		_ = sleep.For(ctx, checkEvery)
	}
}

func (w *witness) report(missed int64) {
	before := w.missed.Swap(missed)
	if before != missed {
		w.wake()
	}
}

// reaches reports whether the server at addr answers. A server that rejects the agent's
// password or certificate has answered too.
func (w *witness) reaches(ctx context.Context, addr string) bool {
	err := w.ping(ctx, addr)
	if err == nil || errors.Is(err, replica.ErrRefused) {
		return true
	}
	w.disconnect()
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op == "remote error" // an alert of TLS
	}
	return !wait.TimedOut(err) && !errors.Is(err, io.EOF)
}

func (w *witness) ping(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, witnessLimit)
	defer cancel()
	if w.conn == nil {
		target := w.redis.target
		target.Addr = addr
		c, err := replica.Open(ctx, target)
		if err != nil {
			return err
		}
		w.conn = c
	}
	_, err := w.conn.Do(ctx, "PING")
	return err
}

func (w *witness) disconnect() {
	if w.conn != nil {
		w.conn.Close()
		w.conn = nil
	}
}
