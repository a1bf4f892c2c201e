package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// fill writes total bytes in files of the given size. Several callers overwrite the
// given number of paths in turn.
func fill(t *testing.T, cl *client.Client, prefix string, size, paths int, total int64) {
	t.Helper()
	const callers = 8
	each := int(total / int64(size) / callers)
	errs := make(chan error, callers)
	for i := range callers {
		go func() {
			value := []byte(strings.Repeat("v", size))
			for n := range each {
				ctx, cancel := context.WithTimeout(context.Background(), testbed.RecoverLimit)
				copy(value, fmt.Sprintf("%d.%d ", i, n))
				_, err := cl.Set(ctx, fmt.Sprintf("%s/%d", prefix, (i*each+n)%paths), value)
				cancel()
				if err != nil {
					errs <- err
					return
				}
			}
			errs <- nil
		}()
	}
	for range callers {
		if err := <-errs; err != nil {
			t.Fatalf("fill: %v", err)
		}
	}
}

// outrun exceeds the amount of log that a node keeps for a lagging follower.
const outrun = 96 << 20

// expectSnapshot waits until a node logs that it has installed a snapshot since its
// last start. The message may appear shortly after the node serves the new data.
// Without a snapshot, the test would not cover what it should.
func expectSnapshot(t *testing.T, n *testbed.Node) {
	t.Helper()
	testbed.Eventually(t, testbed.RecoverLimit, "the slow follower logs a snapshot", func() (bool, string) {
		return strings.Contains(n.Output(), "snapshot installed"), n.Tail(20)
	})
}

// TestWatchAcrossSnapshot watches at a node that falls behind and catches up from a
// snapshot. The watches must still receive every change once and in order, from the
// history in the snapshot.
func TestWatchAcrossSnapshot(t *testing.T) {
	need.Tier(t, need.Long)
	t.Parallel()
	c := start(t, testbed.Options{CheckpointBytes: 1 << 20, History: history})
	cl := c.Client()
	slow := c.Others(c.Leader())[0]
	local := c.ClientAt(slow)
	all := watch(t, local, "/**", client.From(1))
	one := watch(t, local, "/fill/7", client.From(1))
	for i := range 20 {
		mustSet(t, cl, "/before", fmt.Sprint(i))
	}
	testbed.Eventually(t, testbed.RecoverLimit, "the watcher has started", func() (bool, string) {
		n, rev := all.progress()
		return n > 20, fmt.Sprintf("%d changes, rev %d, %v", n, rev, all.failure())
	})
	slow.Pause()
	fill(t, cl, "/fill", 32<<10, 50, outrun)
	slow.Resume()
	for i := range 20 {
		mustSet(t, cl, "/after", fmt.Sprint(i))
	}
	log := logOf(c, cl)
	all.verdict(t, log, 1)
	one.verdict(t, log, 1)
	expectSnapshot(t, slow)
	c.WaitEqual(testbed.StartLimit)
}

// rawCodec is a codec for messages that are already encoded.
type rawCodec struct{}

func (rawCodec) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }
func (rawCodec) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = append([]byte(nil), data...)
	return nil
}
func (rawCodec) Name() string { return "proto" }

var _ encoding.Codec = rawCodec{}

// stall opens a watch without the client library, reads its first message, and then
// stops reading.
func stall(t *testing.T, n *testbed.Node, glob string) {
	t.Helper()
	conn, err := grpc.NewClient(n.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/doozer.v1.Doozer/Watch", grpc.ForceCodec(rawCodec{}))
	if err != nil {
		t.Fatal(err)
	}
	const fieldGlob = 1 // of WatchRequest
	request := protowire.AppendString(protowire.AppendTag(nil, fieldGlob, protowire.BytesType), glob)
	if err := stream.SendMsg(&request); err != nil {
		t.Fatal(err)
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	var first []byte
	if err := stream.RecvMsg(&first); err != nil {
		t.Fatalf("watch %s: %v", glob, err)
	}
}

// TestStalledWatcher checks the limit on the memory that a node uses for watchers
// that don't read. Without a limit, the node would buffer all writes.
func TestStalledWatcher(t *testing.T) {
	need.Tier(t, need.All)
	const (
		watchers = 20
		written  = 96 << 20
		bound    = watchers * 2 << 20 // a queue and a message for each watcher
	)
	// The node inherits this setting. With the default, garbage would be a large
	// and random part of its memory.
	t.Setenv("GOGC", "10")
	c := start(t, testbed.Options{Nodes: 1, History: 200})
	n := c.Node("a")
	cl := c.Client()
	peak := func(prefix string) (most int64) {
		for range 4 {
			fill(t, cl, prefix, 32<<10, 100, written/4)
			most = max(most, n.RSS())
		}
		return most
	}
	before := peak("/warm") // lets the heap, the log cache and the history reach their full size
	for range watchers {
		stall(t, n, "/stall/**")
	}
	after := peak("/stall")
	t.Logf("%d stalled watchers, %d MiB written: RSS %d MiB at most before, %d MiB after", watchers, written>>20, before>>20, after>>20)
	if !programs.Raced() && after-before > bound {
		t.Errorf("RSS grew by %d MiB; the bound is %d MiB", (after-before)>>20, bound>>20)
	}
}
