package agent

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/replica"
)

// fenceHost and fencePort are an address without a server. The data of a Redis that
// replicates from this address does not change.
const (
	fenceHost = "127.0.0.1"
	fencePort = "0"
	fenceAddr = fenceHost + ":" + fencePort
)

// redisClient is a client of a Redis. It is safe for concurrent use.
//
// Any agent may close its connections with killClients, so its calls are repeated once; see
// replica.Pool.Do. That is harmless for a command that only reads, or that sets a state whatever
// the state was. A caller that needs the state before its own change must use DoOnce.
type redisClient struct {
	target replica.Target
	pool   atomic.Pointer[replica.Pool]
}

func newRedisClient(t replica.Target) *redisClient {
	rc := &redisClient{target: t}
	rc.pool.Store(replica.NewPool(t, callLimit))
	return rc
}

func (rc *redisClient) close() { rc.pool.Load().Close() }

// disconnect closes all connections, which ends the calls in progress. Later calls connect
// again.
func (rc *redisClient) disconnect() {
	if r := rc.target.Reserve; r != nil {
		r.Drop()
	}
	rc.pool.Swap(replica.NewPool(rc.target, callLimit)).Close()
}

// at returns a client of another Redis of the group.
func (rc *redisClient) at(addr string) *redisClient {
	t := rc.target
	t.Addr = addr
	return newRedisClient(t)
}

// call runs a command.
func (rc *redisClient) call(ctx context.Context, args ...any) replica.Result {
	return rc.pool.Load().Do(ctx, args)[0]
}

// do runs a command and ignores its result.
func (rc *redisClient) do(ctx context.Context, args ...any) error { return rc.call(ctx, args...).Err }

// set changes settings until Redis restarts.
func (rc *redisClient) set(ctx context.Context, nameValue ...any) error {
	return rc.do(ctx, append([]any{"CONFIG", "SET"}, nameValue...)...)
}

// rejectWrites makes Redis reject writes, however many replicas it has.
func (rc *redisClient) rejectWrites(ctx context.Context) error {
	return rc.set(ctx, "min-replicas-to-write", rejectAllWrites)
}

// pauseWrites makes writes wait for d, or until the end of a longer pause.
func (rc *redisClient) pauseWrites(ctx context.Context, d time.Duration) error {
	return rc.do(ctx, "CLIENT", "PAUSE", d.Milliseconds(), "WRITE")
}

// get returns a setting.
func (rc *redisClient) get(ctx context.Context, name string) (string, error) {
	settings, err := rc.getAll(ctx, name)
	return settings[name], err
}

// getAll returns the settings whose names match a pattern.
func (rc *redisClient) getAll(ctx context.Context, pattern string) (info, error) {
	r := rc.call(ctx, "CONFIG", "GET", pattern)
	return parseSettings(r.Value), r.Err
}

// parseSettings converts a reply to CONFIG GET, in which names and values alternate.
func parseSettings(reply any) info {
	settings := make(info)
	for list, _ := reply.([]any); len(list) >= 2; list = list[2:] {
		name, _ := list[0].(string)
		settings[name], _ = list[1].(string)
	}
	return settings
}

func (rc *redisClient) getInt(ctx context.Context, name string) (int, error) {
	text, err := rc.get(ctx, name)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(text)
}

// doThenInfo runs commands and returns INFO on replication and persistence after them, in one
// round trip. Of the commands, only the last one has to succeed.
func (rc *redisClient) doThenInfo(ctx context.Context, commands ...replica.Command) (info, error) {
	n := len(commands)
	results := rc.pool.Load().Do(ctx, append(commands, replica.Command{"INFO", "replication", "persistence"})...)
	return parseInfo(results[n].Text()), cmp.Or(results[n-1].Err, results[n].Err)
}

func (rc *redisClient) replicaOf(ctx context.Context, addr string) error {
	_, err := rc.doThenInfo(ctx, replicaOf(addr))
	return err
}

func (rc *redisClient) fence(ctx context.Context) error { return rc.replicaOf(ctx, fenceAddr) }

// demote makes Redis a replica of addr and disconnects its clients, in one step. It
// returns the same INFO as doThenInfo does. REPLICAOF alone sends blocked clients the
// error UNBLOCKED, at which Celery's workers exit. Redis executes the commands of one
// packet without a pause, so the agent needs no right to MULTI.
func (rc *redisClient) demote(ctx context.Context, addr string) (info, error) {
	return rc.doThenInfo(ctx, killType("normal"), killType("pubsub"), replicaOf(addr))
}

func replicaOf(addr string) replica.Command {
	host, port, _ := net.SplitHostPort(addr) // Redis rejects an empty port
	return replica.Command{"REPLICAOF", host, port}
}

func killType(name string) replica.Command { return replica.Command{"CLIENT", "KILL", "TYPE", name} }

func (rc *redisClient) promote(ctx context.Context) error {
	return rc.do(ctx, "REPLICAOF", "NO", "ONE")
}

// killClients disconnects all clients except replicas, so that they look up the
// master again.
func (rc *redisClient) killClients(ctx context.Context) error {
	_, err := rc.doThenInfo(ctx, killType("normal"), killType("pubsub"))
	return err
}

// shutOff makes Redis reject writes and disconnects its clients, within shutLimit.
func (rc *redisClient) shutOff(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, shutLimit)
	defer cancel()
	if err := rc.rejectWrites(ctx); err != nil {
		return err
	}
	_ = rc.killClients(ctx) // the writes of any remaining client are rejected
	return nil
}

// info holds the fields of INFO.
type info map[string]string

func (rc *redisClient) info(ctx context.Context, sections ...string) (info, error) {
	args := []any{"INFO"}
	for _, s := range sections {
		args = append(args, s)
	}
	r := rc.call(ctx, args...)
	if r.Err != nil {
		return nil, r.Err
	}
	return parseInfo(r.Text()), nil
}

// infoAt returns the INFO of another Redis of the group.
func (rc *redisClient) infoAt(ctx context.Context, addr string, sections ...string) (info, error) {
	other := rc.at(addr)
	defer other.close()
	return other.info(ctx, sections...)
}

func parseInfo(text string) info {
	in := make(info)
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ":"); ok {
			in[name] = value
		}
	}
	return in
}

func (in info) int(name string) int64 {
	n, err := strconv.ParseInt(in[name], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// noReplID is the value that Redis reports for no history.
const noReplID = "0000000000000000000000000000000000000000"

// redisState converts INFO to a policy.RedisState.
func (in info) redisState() policy.RedisState {
	rs := policy.RedisState{
		Up: true, RunID: in["run_id"], Loading: in["loading"] == "1" || in["async_loading"] == "1",
		Master: in["role"] == "master", HasBacklog: in["repl_backlog_active"] == "1",
		ReplID: in["master_replid"], ReplID2: in["master_replid2"],
		Offset: in.int("master_repl_offset"), SecondReplOffset: in.int("second_repl_offset"),
		Keys: in.keys(), AOFEnabled: in["aof_enabled"] == "1", ShuttingDown: in.shuttingDown(),
	}
	if rs.ReplID2 == noReplID {
		rs.ReplID2 = ""
	}
	if rs.ReplID2 == "" {
		rs.SecondReplOffset = -1
	}
	if !rs.Master {
		rs.MasterAddr = net.JoinHostPort(in["master_host"], in["master_port"])
		rs.Fenced = in["master_port"] == fencePort
		rs.Link = in["master_link_status"]
		if in["master_sync_in_progress"] == "1" {
			rs.Link = "sync"
		}
	}
	return rs
}

// replicaList has the replicas that a master may count for min-replicas-to-write.
type replicaList struct {
	addrs  []string
	recent []string // those that have acknowledged lately
	// portless is the number of those that have announced no port, like the connections of a gate.
	portless int
}

func (in info) replicas() (r replicaList) {
	for name, value := range in {
		if !strings.HasPrefix(name, "slave") {
			continue
		}
		fields := parseInfo(strings.NewReplacer(",", "\n", "=", ":").Replace(value))
		switch {
		case fields["state"] != "online": // it is still receiving a copy
		case fields["port"] == "0":
			r.portless++
		default:
			addr := net.JoinHostPort(fields["ip"], fields["port"])
			r.addrs = append(r.addrs, addr)
			if fields.int("lag") <= ackLagS {
				r.recent = append(r.recent, addr)
			}
		}
	}
	return r
}

// shuttingDown reports whether Redis is shutting down.
func (in info) shuttingDown() bool { return in["shutdown_in_milliseconds"] != "" }

// keys returns the number of keys in all databases. INFO has a line for each
// database that is not empty.
func (in info) keys() (n int64) {
	for name, value := range in {
		if digits, ok := strings.CutPrefix(name, "db"); !ok || digits == "" || strings.Trim(digits, "0123456789") != "" {
			continue
		}
		if text, ok := strings.CutPrefix(value, "keys="); ok {
			text, _, _ = strings.Cut(text, ",")
			k, _ := strconv.ParseInt(text, 10, 64)
			n += k
		}
	}
	return n
}

// hasExecuted reports whether a command was ever executed successfully. It ignores
// attempts that failed, like those of missingRights.
func (in info) hasExecuted(command string) bool {
	var calls, failed int
	for stat := range strings.SplitSeq(in["cmdstat_"+command], ",") {
		name, value, _ := strings.Cut(stat, "=")
		n, _ := strconv.Atoi(value)
		switch name {
		case "calls":
			calls = n
		case "failed_calls":
			failed = n
		}
	}
	return calls > failed
}

// lag returns the time since a replica last heard from its master.
func (in info) lag() time.Duration {
	if in["role"] == "master" {
		return 0
	}
	if s := in.int("master_link_down_since_seconds"); s > 0 {
		return time.Duration(s) * time.Second
	}
	return time.Duration(max(0, in.int("master_last_io_seconds_ago"))) * time.Second
}
