package failover

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client/session"
)

// Conf holds the operator's settings for a group. It is stored as JSON in the file
// conf; missing fields have the values of DefaultConf.
type Conf struct {
	V int `json:"v"`
	// Nodes is the number of Redis servers in the group. The first master is
	// elected when all of them have registered.
	Nodes int `json:"nodes"`
	// TTLms is the TTL of the agents' sessions in milliseconds. When a host is
	// lost, another node takes over after this time.
	TTLms int64 `json:"ttl_ms"`
	// GateLagS is Redis's min-replicas-max-lag in seconds. After its agent stops
	// acknowledging, Redis rejects writes within this time plus two seconds.
	GateLagS int `json:"gate_lag_s"`
	// GateReplicas is the least number of connections of a gate. Zero means Nodes. No
	// group needs it, since the gate grows with the master's replicas.
	GateReplicas int `json:"gate_replicas"`
	// Sync is the number of replicas k that protects a write: once WAIT has
	// returned k or more for a write, no failover loses it. An election then waits
	// for as many bids as this guarantee requires. Zero means no such guarantee.
	Sync int `json:"sync"`
	// MaxLagBytes limits how far the best bid may be behind the master's last known
	// offset. If it is further behind, there is no master until an operator accepts
	// the loss. Zero means no limit.
	MaxLagBytes int64 `json:"max_lag_bytes"`
	// MaxLagS limits the age in seconds of the writes that an automatic failover may
	// lose. If no server is known to have all older writes, there is no master until
	// an operator accepts the loss. Zero means no limit.
	MaxLagS int64 `json:"max_lag_s"`
	// BidMs is the time in milliseconds that an election waits, after the first bid, for
	// live nodes that can only break a tie. Those that may have more data get TTLms.
	BidMs int64 `json:"bid_ms"`
	// HangMs is the time in milliseconds after which a master that does not respond
	// is replaced, if another node is within MaxLagS. Otherwise the group waits for it.
	HangMs int64 `json:"hang_ms"`
	// FlapMs is the minimum time in milliseconds between automatic failovers. It
	// does not apply if the Redis process is known to have exited. Zero means no
	// minimum.
	FlapMs int64 `json:"flap_ms"`
	// RestartWaitMs is the time in milliseconds that an election waits for the data
	// of all nodes if every available server was restarted, as after a power cut.
	// Zero is for a cache: there is no wait, and an empty server wins if none has
	// the recent data.
	RestartWaitMs int64 `json:"restart_wait_ms"`
	// Strict delays the election after the loss of a host until the old master's
	// gate must have closed by itself. The delay ends early if the old master
	// confirms that it rejects writes.
	Strict bool `json:"strict"`
	// Failsafe lets the master continue without the store while the agents of all
	// other nodes promise not to replace it. The agents reach each other at their
	// HTTP or Sentinel ports.
	Failsafe bool `json:"failsafe"`
	// Paused stops the agents from starting failovers.
	Paused   bool   `json:"paused"`
	PauseWhy string `json:"pause_why"`
}

// NewConf returns the settings of a new group.
//
// The TTL is long, so that a short pause of the master's host causes no failover. A master that is
// replaced during a longer pause may still acknowledge the writes in its sockets when it wakes up.
// A client that doesn't wait for replies can then lose every write that it sent in the meantime.
func NewConf(nodes int) Conf {
	c := DefaultConf()
	c.Nodes = nodes
	c.TTLms = 10_000
	c.MaxLagS = 45
	c.Failsafe = true
	return c
}

// DefaultConf returns the value of each setting that a stored conf lacks.
func DefaultConf() Conf {
	return Conf{V: 1, Nodes: 3, TTLms: 2000, GateLagS: 1, MaxLagS: 15, BidMs: 100, HangMs: 10_000, RestartWaitMs: 300_000}
}

// ParseConf decodes a conf file and checks it.
func ParseConf(value []byte) (Conf, error) {
	c := DefaultConf()
	if err := json.Unmarshal(value, &c); err != nil {
		return Conf{}, fmt.Errorf("%w: conf: %w", ErrBadFile, err)
	}
	if err := c.Check(); err != nil {
		return Conf{}, err
	}
	return c, nil
}

// Encode returns the contents of the conf file.
func (c Conf) Encode() []byte { return encode(c) }

// TTL returns TTLms as a duration.
func (c Conf) TTL() time.Duration { return time.Duration(c.TTLms) * time.Millisecond }

// Bid returns BidMs as a duration.
func (c Conf) Bid() time.Duration { return time.Duration(c.BidMs) * time.Millisecond }

// Hang returns HangMs as a duration.
func (c Conf) Hang() time.Duration { return time.Duration(c.HangMs) * time.Millisecond }

// Silence returns how long an agent waits for the state of its Redis before it
// continues with the last known state.
func (c Conf) Silence() time.Duration { return min(c.Hang(), max(time.Second, c.Hang()/10)) }

// Flap returns FlapMs as a duration.
func (c Conf) Flap() time.Duration { return time.Duration(c.FlapMs) * time.Millisecond }

// RestartWait returns RestartWaitMs as a duration.
func (c Conf) RestartWait() time.Duration { return time.Duration(c.RestartWaitMs) * time.Millisecond }

// Gate returns the least number of connections of a master's gate.
func (c Conf) Gate() int {
	if c.GateReplicas > 0 {
		return c.GateReplicas
	}
	return c.Nodes
}

// GateBound returns the longest time for which Redis still accepts writes if its
// agent stops acknowledging but does not close the gate. Redis counts whole seconds
// and checks once a second.
func (c Conf) GateBound() time.Duration { return time.Duration(c.GateLagS+2) * time.Second }

// Check reports the first invalid setting, with its valid values.
func (c Conf) Check() error {
	bad := func(field string, value any, want string) error {
		return fmt.Errorf("%w: %s is %v; it has to be %s", ErrBadConf, field, value, want)
	}
	switch {
	case c.V != 1:
		return bad("v", c.V, "1")
	case c.Nodes < 1 || c.Nodes > maxNodes:
		return bad("nodes", c.Nodes, fmt.Sprintf("1 to %d", maxNodes))
	case c.TTL() < session.MinTTL || c.TTLms > maxTTL.Milliseconds():
		return bad("ttl_ms", c.TTLms, fmt.Sprintf("%d to %d", session.MinTTL.Milliseconds(), maxTTL.Milliseconds()))
	case c.GateLagS < 1 || c.GateLagS > maxGateLag:
		return bad("gate_lag_s", c.GateLagS, fmt.Sprintf("1 to %d", maxGateLag))
	case c.GateReplicas != 0 && (c.GateReplicas < c.Nodes || c.GateReplicas > 2*maxNodes):
		return bad("gate_replicas", c.GateReplicas, fmt.Sprintf("0, or nodes to %d", 2*maxNodes))
	case c.Sync < 0 || c.Sync > 0 && c.Sync >= c.Nodes:
		return bad("sync", c.Sync, "0 to nodes-1: a master has no more replicas")
	case c.MaxLagBytes < 0:
		return bad("max_lag_bytes", c.MaxLagBytes, "0 or more")
	case c.MaxLagS < 0 || c.MaxLagS > 0 && c.MaxLagS < 3 || c.MaxLagS > 31_536_000:
		return bad("max_lag_s", c.MaxLagS, "0, or 3 to 31536000")
	case c.BidMs < 1 || c.BidMs > 60_000:
		return bad("bid_ms", c.BidMs, "1 to 60000")
	case c.HangMs < 100 || c.HangMs > 3_600_000:
		return bad("hang_ms", c.HangMs, "100 to 3600000")
	case c.FlapMs < 0 || c.FlapMs > 86_400_000:
		return bad("flap_ms", c.FlapMs, "0 to 86400000")
	case c.RestartWaitMs < 0 || c.RestartWaitMs > 86_400_000:
		return bad("restart_wait_ms", c.RestartWaitMs, "0 to 86400000")
	case len(c.PauseWhy) > maxWhy:
		return bad("pause_why", fmt.Sprintf("%d bytes", len(c.PauseWhy)), fmt.Sprintf("%d at most", maxWhy))
	}
	return nil
}

// GraceLagS returns Redis's min-replicas-max-lag while the master's agent works. Redis rejects
// no write after a stall of that many seconds. It is the longest stall after which the master
// keeps its role: HangMs if only Redis stalls, and TTLms if its host freezes.
//
// The agent waits longer for a busy Redis, but a longer grace would also keep a lost master
// writable for longer. For that reason, strict groups have no grace.
func (c Conf) GraceLagS() int {
	if c.Strict {
		return c.GateLagS
	}
	stallS := int((max(c.HangMs, c.TTLms) + 999) / 1000)
	return max(c.GateLagS, min(stallS, maxGraceLag))
}
