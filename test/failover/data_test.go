package failover

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/drill/testbed"
)

// writeVariety writes the data that versions of Redis replicate or store differently, until ctx
// is done: floats, streams, and keys and fields that expire. Redis 7.0 rejects the latter.
func (t *trial) writeVariety(ctx context.Context) {
	client := t.client(new(net.Dialer).DialContext)
	defer client.Close()
	for i := 0; ctx.Err() == nil; i++ {
		item := fmt.Sprint("item", i)
		_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { // writes fail during the fault
			p.Do(ctx, "INCRBYFLOAT", "total", 0.1)
			p.Do(ctx, "HINCRBYFLOAT", "balances", "alice", 1.5)
			p.Do(ctx, "XADD", "events", "MAXLEN", "~", 200, "*", "item", item)
			p.Do(ctx, "SET", item, 1, "PX", 200)
			p.Do(ctx, "HSET", "cart", item, 1, "owner", "alice")
			p.Do(ctx, "HPEXPIRE", "cart", 200, "FIELDS", 1, item)
			p.Do(ctx, "HEXPIRE", "cart", 3600, "FIELDS", 1, "owner")
			return nil
		})
		t.pace.wait(ctx, slowEvery)
	}
}

// compareData checks that all servers have the same data. It waits for the last expirations.
func (t *trial) compareData() {
	t.t.Helper()
	if got := t.host(t.master()).redis.Do("EXISTS", "total", "balances", "events", "cart"); got != "4" {
		t.t.Errorf("%s: the master has %s of the workload's 4 keys", t.fault.name, got)
	}
	testbed.Eventually(t.t, outcomeLimit, "all servers have the same data", func() (bool, string) {
		var digests []string
		for _, h := range t.hosts {
			digests = append(digests, h.redis.Do("DEBUG", "DIGEST"))
		}
		return slices.Min(digests) == slices.Max(digests), fmt.Sprint(digests)
	})
}
