package agent

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/backoff"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/redis/replica"
)

// lagExtender raises min-replicas-max-lag while the agent works, so that Redis rejects no writes
// after it has stalled itself. The extra time is called the grace.
//
// After a slow command, Redis may count its replicas before it reads the acknowledgements
// that have arrived meanwhile. They all seem late, and it rejects writes until the next
// count, a second later. A high min-replicas-max-lag prevents that, but would keep the gate
// of a hung agent open. So the agent raises the setting only together with a command that
// lowers it again. It sends rounds of three commands, each round in one write:
//
//	CONFIG SET min-replicas-max-lag 10         (Conf.GraceLagS)
//	XREAD BLOCK 500 STREAMS doozer:gate $      (only waits: there is no such key)
//	CONFIG SET min-replicas-max-lag 1          (gate_lag_s)
//
// While the agent works, the next round is already in Redis, which begins it before it
// serves another client. A stall of any length uses up one round. Each round has the
// current settings of the group.
//
// This does not give an old master more time. A round is sent only while the session is
// valid, and at most graceRounds are pending. If the agent hangs, they end within
// Conf.GateBound, and the last command makes Redis count with the real age of the
// acknowledgements. If the agent exits or loses its session, the gate's connections close.
// The setting then stays high, but the real replicas are too few to permit a write.
// DESIGN.md has the exception.
//
// BLPOP would not do in place of XREAD, since a pause of writes delays it without a limit.
type lagExtender struct {
	*env
	conf  func() failover.Conf
	valid func() bool
}

const (
	graceKey   = "doozer:gate"
	lagSetting = "min-replicas-max-lag"
)

// run sends rounds until ctx is done, which must mean that the gate is closed.
func (le *lagExtender) run(ctx context.Context) {
	pause := backoff.Backoff{Min: retryAfter, Max: graceRetryMax}
	warned := false
	for ctx.Err() == nil {
		began := time.Now()
		err := le.send(ctx)
		if ctx.Err() != nil {
			return
		}
		// Redis drops the rest of a round with its connection.
		conf := le.conf()
		_ = le.redis.set(ctx, lagSetting, conf.GateLagS) // the next round sets it again
		if errors.Is(err, replica.ErrRefused) && !warned {
			warned = true
			le.log.Warn("Redis may reject writes after a slow command; the agent needs the rights +xread %R~"+graceKey, "err", err)
		}
		if time.Since(began) > graceRound {
			pause.Reset()
		}
		le.rest(ctx, conf, pause.Fail())
	}
}

// rest waits for d, or until the group's settings differ from conf.
func (le *lagExtender) rest(ctx context.Context, conf failover.Conf, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for ctx.Err() == nil && le.conf() == conf {
		_ = sleep.For(ctx, graceRound)
	}
}

// send sends rounds on one connection while the gate is valid, and the group is not strict.
func (le *lagExtender) send(ctx context.Context) error {
	c, err := replica.Open(ctx, le.redis.target)
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()

	for sent := 1; le.valid(); sent++ {
		conf := le.conf()
		if conf.Strict {
			return nil
		}
		round := [][]string{
			{"CONFIG", "SET", lagSetting, strconv.Itoa(conf.GraceLagS())},
			{"XREAD", "BLOCK", strconv.FormatInt(graceRound.Milliseconds(), 10), "STREAMS", graceKey, "$"},
			{"CONFIG", "SET", lagSetting, strconv.Itoa(conf.GateLagS)},
		}
		if err := c.SendAll(round...); err != nil {
			return err
		}
		if sent < graceRounds {
			continue
		}
		for range round {
			if _, err := c.Reply(); err != nil {
				return err
			}
		}
	}
	return nil
}
