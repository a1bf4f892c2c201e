package agent

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/rediserr"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/replica"
)

// masterProbe checks who answers at the address of the master on another host. The link of a
// replica is no measure of that: if packets are dropped, it stays up for a minute. Only the
// goroutine of run uses a masterProbe, except for result.
type masterProbe struct {
	*env
	lookUp func(ctx context.Context, host string) ([]string, error)

	conn *replica.Conn // to the master, or nil
	// resolved maps the announced address of the last conn to its IP address and port.
	resolved map[string]string
	last     atomic.Pointer[masterProbeResult]
}

// masterProbeResult describes the master of an epoch, as a masterProbe sees it.
type masterProbeResult struct {
	epoch    int64
	occupant policy.Occupant
	why      string // explains an occupant other than the master
	missed   bool   // nobody has answered the last request
	// silentFor is the time between the last answer and the end of that request.
	silentFor time.Duration
}

// result returns the last result for an epoch's master.
func (mp *masterProbe) result(epoch int64) masterProbeResult {
	if s := mp.last.Load(); s != nil && s.epoch == epoch {
		return *s
	}
	return masterProbeResult{epoch: epoch}
}

// run asks the master for its run id until ctx is done.
func (mp *masterProbe) run(ctx context.Context) {
	defer mp.disconnect()
	var epoch int64
	var heard time.Time
	for ctx.Err() == nil {
		v := mp.f.View()
		if v.Epoch != epoch {
			epoch = v.Epoch
			heard = time.Now()
			mp.disconnect()
		}
		if r := &v.Register; r.Writable() && r.Node != mp.cfg.Name {
			s := mp.check(ctx, &v)
			if s.missed {
				s.silentFor = time.Since(heard)
			} else {
				heard = time.Now()
			}
			mp.report(s)
		}
		_ = sleep.For(ctx, checkEvery)
	}
}

// check asks the master of v, and returns the result without silentFor.
func (mp *masterProbe) check(ctx context.Context, v *failover.View) masterProbeResult {
	r := &v.Register
	runID, err := mp.ask(ctx, r.Addr, r.Addr)
	s := masterProbeResult{epoch: v.Epoch}
	s.occupant = occupant(mp.result(v.Epoch).occupant, runID == r.RunID, err)
	s.missed = !answered(err) && !mp.onlyNamesFail(ctx, v, err)
	switch {
	case s.occupant == policy.OccupantMaster:
	case err != nil:
		s.why = cantConnect(r.Addr, err)
	default:
		s.why = "another server answers at the master's address " + r.Addr
	}
	return s
}

// onlyNamesFail reports whether err shows a failure of the name servers rather than of the master.
// That is so if the master still answers at its last IP address, and no other server's name
// resolves either. A failover would not help, since clients could not find the successor.
//
// It returns false in a group of two, which has no other name to try. There, a single report can't
// replace the master anyway.
func (mp *masterProbe) onlyNamesFail(ctx context.Context, v *failover.View, err error) bool {
	r := &v.Register
	if _, ok := errors.AsType[*net.DNSError](err); !ok || mp.resolved[r.Addr] == "" || len(v.Nodes) < 3 {
		return false
	}
	runID, err := mp.ask(ctx, r.Addr, mp.resolved[r.Addr])
	mp.disconnect() // the next request tries the name again
	if !answered(err) || err == nil && runID != r.RunID {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, masterProbeLimit)
	defer cancel()
	return !slices.ContainsFunc(v.Nodes, func(n failover.NodeView) bool {
		if n.Name == mp.cfg.Name || n.Name == r.Node {
			return false // a host knows its own name without a name server
		}
		host, _, _ := net.SplitHostPort(n.Addr)
		_, err := mp.lookUp(ctx, host)
		return err == nil
	})
}

func (mp *masterProbe) report(s masterProbeResult) {
	if s != mp.result(s.epoch) {
		mp.last.Store(&s)
		mp.wake()
	}
}

// occupant judges the result of ask. A master that is slow, or refuses the agent's login, still
// accepts the connection. Its replicas must keep trying, or they might never complete their handshake.
func occupant(before policy.Occupant, isMaster bool, err error) policy.Occupant {
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case op != nil && op.Op == "dial":
		return policy.OccupantNone
	case err != nil:
		return before
	case isMaster:
		return policy.OccupantMaster
	}
	return policy.OccupantOther
}

// answered reports whether a server has answered ask. One that rejects the agent's password or
// certificate has answered too.
func answered(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op == "remote error" // an alert of TLS
	}
	return err == nil || !rediserr.TimedOut(err) && !errors.Is(err, io.EOF)
}

// ask returns the run id of the server that announces addr. The parameter at is the address to dial
// if there is no connection yet: addr itself, or the IP address and port to which it last resolved.
func (mp *masterProbe) ask(ctx context.Context, addr, at string) (runID string, err error) {
	ctx, cancel := context.WithTimeout(ctx, masterProbeLimit)
	defer cancel()
	if mp.conn == nil {
		target := mp.redis.target
		target.Addr = at
		if target.TLS != nil && target.TLS.ServerName == "" {
			target.TLS = target.TLS.Clone()
			target.TLS.ServerName, _, _ = net.SplitHostPort(addr)
		}
		if mp.conn, err = replica.Open(ctx, target); err != nil {
			return "", err
		}
		mp.resolved = map[string]string{addr: mp.conn.RemoteAddr().String()}
	}
	text, err := mp.conn.Do(ctx, "INFO", "server")
	if err != nil && !errors.Is(err, replica.ErrRefused) {
		mp.disconnect()
	}
	return parseInfo(text)["run_id"], err
}

func (mp *masterProbe) disconnect() {
	if mp.conn != nil {
		mp.conn.Close()
		mp.conn = nil
	}
}
