package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	doozerpb "github.com/doozer-store/doozer/proto"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// This file has the rows of TestOneClient. Each returns when its client has reached a
// limit, and the client stays there until the row's test ends.

// watchGlobs opens watches of different globs until the node rejects one.
func (c heavyClient) watchGlobs(t *testing.T) {
	ctx, cancel := context.WithCancel(within(t, testbed.RecoverLimit))
	t.Cleanup(cancel)
	set, err := c.dial().Watches(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 6 {
		m := &doozerpb.WatchesRequest{}
		for k := range 1000 {
			id := uint64(i*1000 + k + 1)
			m.Open = append(m.Open, &doozerpb.WatchesRequest_Open{Id: id, Watch: &doozerpb.WatchRequest{Glob: fmt.Sprintf("/app/**service-%d*", id)}})
		}
		if err := set.Send(m); err != nil {
			t.Fatal(err)
		}
	}
	awaitRejection(t, set)
}

// ignoreErrors opens invalid watches without reading their errors, until the node no
// longer reads.
func (c heavyClient) ignoreErrors(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	set, err := c.dial().Watches(ctx)
	if err != nil {
		t.Fatal(err)
	}
	m := &doozerpb.WatchesRequest{Open: make([]*doozerpb.WatchesRequest_Open, 20_000)}
	for i := range m.Open {
		m.Open[i] = &doozerpb.WatchesRequest_Open{Id: 1, Watch: &doozerpb.WatchRequest{Glob: "invalid"}}
	}
	sent := make(chan int)
	go func() {
		defer close(sent)
		for i := 0; set.Send(m) == nil; i++ {
			select {
			case sent <- i:
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		select {
		case n := <-sent:
			if n > 500 { // 300 MB
				t.Fatal("the node reads without limit")
			}
		case <-time.After(time.Second):
			return
		}
	}
}

// leaveUnread returns a row that starts 1500 calls with a response of 1 MiB each, and
// reads none of them.
func leaveUnread(method string, req any) func(heavyClient, *testing.T) {
	return leaveEachUnread(method, func(int) any { return req })
}

// leaveEachUnread is like leaveUnread, with another request for each call.
func leaveEachUnread(method string, req func(i int) any) func(heavyClient, *testing.T) {
	return func(c heavyClient, t *testing.T) {
		conn := c.connect()
		before := c.refused()
		for i := range 1500 {
			st, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
			if err == nil {
				_ = st.SendMsg(req(i)) // fails if the node has closed the connection
				err = st.CloseSend()
			}
			if err != nil && c.refused() == before {
				t.Fatal(err)
			}
		}
		c.awaitUnread(t, before)
	}
}

// leaveUnreadOverHTTP is leaveUnread for watches over HTTP.
func leaveUnreadOverHTTP(watch func(i int) *doozerpb.WatchRequest) func(heavyClient, *testing.T) {
	return func(c heavyClient, t *testing.T) {
		before := c.refused()
		for i := range 200 {
			c.send(fmt.Sprintf("GET /v1/watch?glob=%s&from=%d HTTP/1.1\n%%s\n\n", watch(i).Glob, watch(i).From))
		}
		c.awaitUnread(t, before)
	}
}

// awaitUnread waits until large responses wait. On a slow machine the node may have
// closed the connection that blocks them before, which raises c.refused above before.
func (c heavyClient) awaitUnread(t *testing.T, before string) {
	api := c.dial()
	get := func() error {
		_, err := api.Get(within(t, 300*time.Millisecond), &doozerpb.GetRequest{Path: largeFile})
		return err
	}
	testbed.Eventually(t, testbed.RecoverLimit, "further responses wait", func() (bool, string) {
		return get() != nil || c.refused() != before, "they arrive"
	})
}

// refused returns the node's count of refusals because of a share.
func (c heavyClient) refused() string {
	var count string
	testbed.Eventually(c.t, testbed.RecoverLimit, "the node has metrics", func() (bool, string) {
		code, body := c.n.Web("/metrics")
		_, count, _ = strings.Cut(body, `doozer_refused_total{why="share"}`)
		count, _, _ = strings.Cut(count, "\n")
		return code == http.StatusOK, body
	})
	return count
}

// watchSnapshots opens watches with a snapshot of 1000 files each, and reads only the
// first message.
func (c heavyClient) watchSnapshots(t *testing.T) {
	api := c.dial()
	for i := range 10 {
		txn := &doozerpb.TxnRequest{}
		for k := range 100 {
			txn.Ops = append(txn.Ops, &doozerpb.Op{Path: fmt.Sprintf("/app/many/%d-%d", i, k)})
		}
		if _, err := api.Txn(within(t, testbed.RecoverLimit), txn); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.openWatches(t, 15_000, &doozerpb.WatchRequest{Glob: "/app/many/*", Snapshot: true}).Recv(); err != nil {
		t.Fatal(err)
	}
}

// watchAll opens more watches than the share.
func (c heavyClient) watchAll(t *testing.T) {
	awaitRejection(t, c.openWatches(t, 50_001, &doozerpb.WatchRequest{Glob: "/app/quiet"}))
}

func (c heavyClient) openWatches(t *testing.T, n uint64, req *doozerpb.WatchRequest) doozerpb.Doozer_WatchesClient {
	set, err := c.dial().Watches(within(t, testbed.RecoverLimit))
	if err != nil {
		t.Fatal(err)
	}
	m := &doozerpb.WatchesRequest{}
	for id := range n {
		m.Open = append(m.Open, &doozerpb.WatchesRequest_Open{Id: id + 1, Watch: req})
	}
	if err := set.Send(m); err != nil {
		t.Fatal(err)
	}
	return set
}

// awaitRejection reads until a watch fails with OVERLOADED.
func awaitRejection(t *testing.T, set doozerpb.Doozer_WatchesClient) {
	for {
		m, err := set.Recv()
		if err != nil {
			t.Fatalf("no watch was rejected: %v", err)
		}
		for _, x := range m.Told {
			if x.Error.GetCode() == doozerpb.Code_OVERLOADED {
				return
			}
		}
	}
}

// awaitRevs starts more reads at a future rev than the share.
func (c heavyClient) awaitRevs(t *testing.T) {
	api := c.dial()
	get := &doozerpb.GetRequest{Path: "/app/a", Rev: 1 << 40}
	read := &doozerpb.Request{TimeoutMs: 300_000, Op: &doozerpb.Request_Get{Get: get}}
	for range 13 {
		st, err := api.Do(t.Context())
		if err == nil {
			err = st.Send(&doozerpb.DoRequest{Requests: slices.Repeat([]*doozerpb.Request{read}, 4000)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	testbed.Eventually(t, testbed.RecoverLimit, "a read is rejected", func() (bool, string) {
		_, err := api.Get(within(t, 300*time.Millisecond), get)
		return codeOf(err) == doozerpb.Code_OVERLOADED, fmt.Sprint(err)
	})
}

// flood writes large values on several streams until the test ends, without waiting
// for the results. Their condition fails, so the store doesn't grow.
func (c heavyClient) flood(t *testing.T) {
	set := &doozerpb.SetRequest{Path: largeFile, Value: make([]byte, 1<<20), If: &doozerpb.If{Kind: doozerpb.If_MISSING}}
	m := &doozerpb.DoRequest{Requests: []*doozerpb.Request{{Op: &doozerpb.Request_Set{Set: set}}}}
	var wg sync.WaitGroup
	var sent atomic.Int64
	t.Cleanup(wg.Wait)
	for range 4 {
		st, err := c.dial().Do(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		wg.Go(func() {
			for st.Send(m) == nil {
				sent.Add(1)
			}
		})
	}
	testbed.Eventually(t, testbed.RecoverLimit, "more than the share was sent", func() (bool, string) {
		return sent.Load() > 200, fmt.Sprint(sent.Load(), " MiB")
	})
}

// exceedRate sends more requests than its rule permits.
func (c heavyClient) exceedRate(t *testing.T) {
	c.name = "slow"
	api := c.dial()
	testbed.Eventually(t, testbed.RecoverLimit, "a request is rejected", func() (bool, string) {
		_, err := api.Rev(within(t, testbed.RecoverLimit), &doozerpb.RevRequest{})
		return codeOf(err) == doozerpb.Code_OVERLOADED, fmt.Sprint(err)
	})
}

// holdBackups starts backups without reading them, until one is rejected.
func (c heavyClient) holdBackups(t *testing.T) {
	api := doozerpb.NewOperatorClient(c.connect())
	for _, want := range []doozerpb.Code{doozerpb.Code_OK, doozerpb.Code_OK, doozerpb.Code_OVERLOADED} {
		st, err := api.Backup(t.Context(), &doozerpb.BackupRequest{})
		if err == nil {
			_, err = st.Recv()
		}
		if codeOf(err) != want {
			t.Fatalf("a backup: %v, want %v", err, want)
		}
	}
	if err := c.admin.Backup(within(t, testbed.RecoverLimit), io.Discard); err != nil {
		t.Errorf("the backup of another client: %v", err)
	}
}

// fillDir returns a row that writes new files until the limit of dir is reached.
func fillDir(dir string) func(heavyClient, *testing.T) {
	return func(c heavyClient, t *testing.T) {
		mustSet(t, c.admin, "/ctl/cluster/limits", dir+" 16MiB")
		t.Cleanup(func() { mustSet(t, c.admin, "/ctl/cluster/limits", "") })
		api := c.dial()
		for i := range 1000 {
			set := &doozerpb.SetRequest{Path: fmt.Sprintf("/app/fill/%d-%d", len(dir), i), Value: make([]byte, 128<<10)}
			if _, err := api.Set(within(t, testbed.RecoverLimit), set); codeOf(err) == doozerpb.Code_TOO_LARGE {
				return
			} else if err != nil {
				t.Fatal(err)
			}
		}
		t.Fatal("no write was rejected")
	}
}

// rewrite changes one file more often than the history is long.
func (c heavyClient) rewrite(t *testing.T) {
	rev := mustSet(t, c.admin, "/other/kept", "first")
	mustSet(t, c.admin, "/other/kept", "second")
	st, err := c.dial().Do(within(t, testbed.RecoverLimit))
	if err != nil {
		t.Fatal(err)
	}
	set := &doozerpb.Request{Op: &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: "/app/a"}}}
	err = errors.Join(st.Send(&doozerpb.DoRequest{Requests: slices.Repeat([]*doozerpb.Request{set}, 3*oneClientHistory)}), st.CloseSend())
	for err == nil {
		_, err = st.Recv()
	}
	if now := mustSet(t, c.admin, "/other/kept", "third"); err != io.EOF || now < rev+3*oneClientHistory {
		t.Fatalf("the writes end at rev %d: %v", now, err)
	}
	mustGet(t, c.admin, "/other/kept", "first", client.AtRev(rev))
}

// sendAsStranger starts large writes with an unknown token.
func (c heavyClient) sendAsStranger(t *testing.T) {
	c.name = "stranger"
	api := c.dial()
	set := &doozerpb.SetRequest{Path: "/app/a", Value: make([]byte, 1<<20)}
	var wg sync.WaitGroup
	for range 30 {
		wg.Go(func() {
			if _, err := api.Set(within(t, testbed.RecoverLimit), set); status.Code(err) != codes.Unavailable {
				t.Errorf("the connection was not closed: %v", err)
			}
		})
	}
	wg.Wait()
}

// sendAtOnce starts 1 GiB of writes on one connection, which sends a part of each in
// turn.
func (c heavyClient) sendAtOnce(t *testing.T) {
	conn := c.connect()
	before := c.refused()
	set, err := proto.Marshal(&doozerpb.SetRequest{Path: "/app/a", Value: make([]byte, 8<<20)})
	if err != nil {
		t.Fatal(err)
	}
	codec := grpc.ForceCodecV2(noCopyCodec{encoding.GetCodecV2("proto")})
	var wg sync.WaitGroup
	for range 128 {
		wg.Go(func() { // the node rejects the value, if it receives all of it
			_ = conn.Invoke(within(t, testbed.RecoverLimit), doozerpb.Doozer_Set_FullMethodName, set, new(doozerpb.SetResponse), codec)
		})
	}
	wg.Wait()
	if c.refused() == before {
		t.Error("the connection was not closed")
	}
}

// noCopyCodec is a codec for requests that are encoded already. It doesn't copy them.
type noCopyCodec struct{ encoding.CodecV2 }

func (noCopyCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}

// holdRequests starts more small HTTP writes than the share, and finishes none.
func (c heavyClient) holdRequests(t *testing.T) {
	testbed.Eventually(t, testbed.RecoverLimit, "a request is rejected", func() (bool, string) {
		for range 500 {
			c.send("PUT /v1/files/app/a HTTP/1.1\n%s\nContent-Length: 2\n\nx")
		}
		return c.rejected("GET /v1/files/app/a HTTP/1.1\n%s\n\n")
	})
}

// rejected sends an HTTP request, and reports whether its status is 429.
func (c heavyClient) rejected(request string) (bool, string) {
	line := make([]byte, len("HTTP/1.1 429"))
	_, err := io.ReadFull(c.send(request), line)
	return string(line) == "HTTP/1.1 429", fmt.Sprintf("%s, %v", line, err)
}

// codeOf returns the code in the error of a call.
func codeOf(err error) doozerpb.Code {
	for _, d := range status.Convert(err).Details() {
		if e, ok := d.(*doozerpb.Error); ok {
			return e.Code
		}
	}
	if err != nil {
		return doozerpb.Code_INTERNAL
	}
	return doozerpb.Code_OK
}

// watchOverHTTP opens more watches than the share, each on its own connection.
func (c heavyClient) watchOverHTTP(t *testing.T) {
	for range 4400 {
		c.send("GET /v1/watch?glob=/app/** HTTP/1.1\n%s\n\n")
	}
	testbed.Eventually(t, testbed.RecoverLimit, "a watch is rejected", func() (bool, string) {
		return c.rejected("GET /v1/watch?glob=/app/** HTTP/1.1\n%s\n\n")
	})
}

// keepIdle opens more connections than the web port permits, without sending requests.
func (c heavyClient) keepIdle(t *testing.T) {
	for range 10_100 {
		c.send("GET /v1/status HTTP/1.1\n%s\n\n")
	}
}

// sendHalf starts writes of which the last byte never arrives.
func (c heavyClient) sendHalf(*testing.T) {
	for range 70 {
		c.send("PUT /v1/files/app/a HTTP/1.1\n%s\nContent-Length: 1048576\n\n" + strings.Repeat("x", 1<<20-1))
	}
}
