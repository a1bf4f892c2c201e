package limits

import (
	"context"
	"fmt"
	"math"
	"net/url"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding/gzip"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

const (
	getMethod     = doozerpb.Doozer_Get_FullMethodName
	doMethod      = doozerpb.Doozer_Do_FullMethodName
	watchMethod   = doozerpb.Doozer_Watch_FullMethodName
	watchesMethod = doozerpb.Doozer_Watches_FullMethodName
)

// watchAll opens count watches on each of some Watches streams, and reads their events.
func (n *node) watchAll(streams, count int, glob func(i int) string) {
	open := n.open(watchesMethod, func(stream int) []byte {
		var m doozerpb.WatchesRequest
		for i := range count {
			m.Open = append(m.Open, &doozerpb.WatchesRequest_Open{Id: uint64(i + 1), Watch: &doozerpb.WatchRequest{Glob: glob(stream*count + i)}})
		}
		return encode(&m)
	})
	for i := range streams {
		n.callers.Go(func() { _ = open.read(n.ctx, i) })
	}
}

// untilRefused repeats a call until its error contains want, because other callers have reached
// a limit. An attempt that waits instead is ended.
func (n *node) untilRefused(name, want string, c call) {
	n.t.Helper()
	began := time.Now()
	testbed.Eventually(n.t, patience, name+" is refused", func() (bool, string) {
		n.checkAlive()
		ctx, cancel := context.WithTimeout(n.ctx, 2*time.Second)
		defer cancel()
		err := c(ctx, 0)
		return err != nil && strings.Contains(err.Error(), want), fmt.Sprintf("%.300v", err)
	})
	n.report(name, "refused", began)
}

// slowGlobs matches the longest globs against the longest paths. No glob matches, but only its
// automaton finds that out.
func slowGlobs(n *node) {
	n.watch("/etcd")
	slow := func(i, tail int) string {
		end := fmt.Sprintf("%016b", i)
		return "/etcd/" + strings.Repeat("**?", (tail-2*len(end))/3) + strings.Repeat("?", (tail-2*len(end))%3) +
			strings.NewReplacer("0", "0?", "1", "1?").Replace(end)
	}
	long := strings.Repeat("/01"+strings.Repeat("a", 250), 16)
	write := func() {
		_, err := n.create(1000, func(i int) string { return fmt.Sprintf("/etcd/%x%s=", i, long) }, nil)
		n.check(err)
	}
	write()
	n.serves("List", 10, n.rpc(listMethod, &doozerpb.ListRequest{Glob: slow(0, store.MaxGlobTail)}))
	n.serves("HTTP list", 5, n.web("GET", "/v1/list?glob="+url.QueryEscape(slow(0, store.MaxGlobTail)), nil))
	n.watchAll(4, 500, func(i int) string { return slow(i, store.MaxGlobTail) })
	n.await("doozer_watchers", 2000)
	write()
	n.refuses("Watch", 500, "too long", n.rpc(watchMethod, &doozerpb.WatchRequest{Glob: slow(0, store.MaxGlobTail+1)}))
	n.refuses("HTTP watch", 500, "too long", n.web("GET", "/v1/watch?glob=/"+strings.Repeat("a/", store.MaxGlob/2), nil))

	// A deep glob needs a megabyte in the index of the watches.
	deep := func(i int) string { return fmt.Sprintf("/%05x%s", i, strings.Repeat("/a", 2040)) }
	n.watchAll(4, 2500, deep)
	n.untilRefused("a deep Watch", "limit of 100000 watches", n.open(watchMethod, same(encode(&doozerpb.WatchRequest{Glob: deep(0)}))).first)
}

// longCalls leaves calls waiting with large requests, and lets others run out of time.
func longCalls(n *node) {
	n.watch("/etcd")
	wait := &doozerpb.AwaitRequest{Glob: smallFile, Before: math.MaxInt64, WaitMs: math.MaxUint32}
	for range store.MaxConds {
		wait.Conditions = append(wait.Conditions, &doozerpb.Condition{Path: deepPath(0, store.MaxPath)})
	}
	n.leaveUnread(4000, n.open(doozerpb.Doozer_Await_FullMethodName, same(encode(wait))))
	future := &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: smallFile, Rev: math.MaxInt64}}
	n.refuses("a read of a future rev", 2000, "DEADLINE", n.do(encode(&doozerpb.Request{TimeoutMs: 100, Op: future})))
}

// manyWatches makes all watches lag at once, with a change that they all have to read.
func manyWatches(n *node) {
	n.watch("/etcd")
	n.watchAll(10, 10_000, func(int) string { return "/many/**" })
	n.await("doozer_watchers", 100_000)
	n.untilRefused("Watch", "limit of 100000 watches", n.open(watchMethod, same(encode(&doozerpb.WatchRequest{Glob: "/a"}))).first)
	n.untilRefused("HTTP watch", "limit of 100000 watches", n.web("GET", "/v1/watch?glob=/a", nil))
	const changes = 1025 // one more than fit into a queue
	_, err := n.create(changes, func(i int) string { return fmt.Sprint("/many/", i) }, nil)
	n.check(err)
	n.await("doozer_watch_events_total", 99_000*changes)

	var waits doozerpb.DoRequest
	for range 4000 {
		get := &doozerpb.GetRequest{Path: smallFile, Rev: math.MaxInt64}
		waits.Requests = append(waits.Requests, &doozerpb.Request{TimeoutMs: math.MaxUint32, Op: &doozerpb.Request_Get{Get: get}})
	}
	n.leaveUnread(26, n.open(doMethod, same(encode(&waits))))
	n.untilRefused("a read of a future rev", "limit of 100000 requests", n.rpc(getMethod, waits.Requests[0].GetGet()))
}

// largeRequests sends 3 GiB in requests that stay in memory, as they are and compressed.
func largeRequests(n *node) {
	n.watch("/etcd")
	padding := field(100, make([]byte, 15<<20))
	watch := append(encode(&doozerpb.WatchRequest{Glob: "/a"}), padding...)
	n.leaveUnread(200, n.open(watchMethod, same(watch), grpc.UseCompressor(gzip.Name)))
	n.leaveUnread(200, n.open(watchMethod, same(watch)))
	get := &doozerpb.GetRequest{Path: strings.Repeat("a", 15<<20), Rev: math.MaxInt64}
	wait := encode(&doozerpb.Request{TimeoutMs: math.MaxUint32, Op: &doozerpb.Request_Get{Get: get}})
	n.leaveUnread(200, n.open(doMethod, same(field(1, wait)), grpc.UseCompressor(gzip.Name)))
	create := &pb.WatchCreateRequest{Key: make([]byte, 2<<20-100)}
	n.leaveUnread(1500, n.open(pb.Watch_Watch_FullMethodName,
		same(encode(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})), grpc.UseCompressor(gzip.Name)))
	n.untilRefused("Get", "no memory for more large requests", n.rpc(getMethod, get))
}

// unreadResponses asks for large responses on all ports, and reads none. A program that does
// read must get its own.
func unreadResponses(n *node) {
	n.watch("/etcd")
	var revs []int64
	for range 20 {
		rev, err := n.create(4, keyFile, worstValue(store.DefaultMaxValue))
		n.check(err)
		revs = append(revs, rev)
	}
	n.leaveUnread(500, n.open(getMethod, same(encode(&doozerpb.GetRequest{Path: keyFile(0)}))))
	n.leaveUnread(500, n.open(logMethod, same(encode(&doozerpb.LogRequest{Glob: "/etcd/**"}))))
	n.leaveUnread(500, n.open(watchMethod, func(i int) []byte { return encode(&doozerpb.WatchRequest{Glob: "/etcd/**", From: revs[i%len(revs)]}) }))
	n.leaveUnread(500, n.open(rangeMethod, same(encode(allKeys()))))
	n.connect(n.WebAddr(), 100, get("/v1/list?values&glob=/etcd/**"))
	n.connect(n.WebAddr(), 500, get(fmt.Sprint("/v1/watch?glob=/etcd/**&from=", revs[0])))
	n.serves("a program that reads", 1, n.rpc(getMethod, &doozerpb.GetRequest{Path: keyFile(0)}))
}

// manyCalls opens more streams than the node has memory for.
func manyCalls(n *node) {
	n.watch("/etcd")
	watch := encode(&doozerpb.WatchRequest{Glob: "/a"})
	for range 3 {
		n.leaveUnread(30_000, n.open(watchMethod, same(watch)))
	}
	n.untilRefused("Watch", "calls", n.open(watchMethod, same(watch)).first)
}

func manyBackups(n *node) {
	_, err := n.create(400, keyFile, make([]byte, store.DefaultMaxValue))
	n.check(err)
	n.watch("/etcd")
	backup := n.open(doozerpb.Operator_Backup_FullMethodName, same(nil))
	n.accepts("Backup", 100, backup.read)
	n.leaveUnread(4, backup)
	n.untilRefused("Backup", "ResourceExhausted", backup.first)
}

func webRequests(n *node) {
	n.watch("/etcd")
	unfinished := "POST /v1/txn HTTP/1.1\r\nHost: localhost\r\nContent-Length: 16000000\r\n\r\n"
	n.connect(n.WebAddr(), 200, unfinished+strings.Repeat(" ", 15<<20))
	n.connect(n.WebAddr(), 1100, unfinished)
	n.untilRefused("a request", "too many requests", n.web("GET", "/v1/files"+smallFile, nil))
}

// webWatches sends a large change to the most watches that the web port takes.
func webWatches(n *node) {
	n.watch("/etcd")
	n.connect(n.WebAddr(), 8800, get("/v1/watch?glob=/etcd/**"))
	n.await("doozer_watchers", 8800+4*watchesPerKind)
	n.untilRefused("a watch", "too many watches", n.web("GET", "/v1/watch?glob=/a", nil))
	var txn client.Txn
	for i := range store.MaxTxnParts {
		txn.Do = append(txn.Do, client.SetOp(keyFile(i), worstValue(60)))
	}
	_, err := n.db.Txn(n.ctx, txn)
	n.check(err)
	n.await("doozer_watch_events_total", 8800*store.MaxTxnParts)
}

// grpcPreface begins a connection to a gRPC port, with empty settings.
const grpcPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// connections returns want, or as many connections as this process has descriptors for.
func (n *node) connections(want int) int {
	var files syscall.Rlimit
	n.check(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	const others = 500
	return int(min(uint64(want), files.Cur-others))
}

func clientConnections(n *node) {
	n.watch("/etcd")
	began := time.Now()
	count := n.connections(20_000)
	n.connect(n.Addr(), count, grpcPreface)
	n.report("connections", fmt.Sprint(count, " opened"), began)
}

func otherConnections(n *node) {
	n.watch("/etcd")
	const count = 10_100
	refused := func(port string) string { return fmt.Sprintf("doozer_connections_refused_total{port=%q}", port) }
	n.connect(n.EtcdAddr(), count, grpcPreface)
	n.await(refused("etcd"), 1)
	n.closeConnections()
	n.connect(n.WebAddr(), count, get("/livez"))
	n.await(refused("web"), 1)
}
