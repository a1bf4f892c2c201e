package limits

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/doozer-store/doozer/internal/etcdapi/etcdserverpb"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// The callers send encoded requests and drop the responses, so that they are faster than the node.

// rawCodec sends a []byte. It keeps a response only in a *[]byte.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}

func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	if b, ok := v.(*[]byte); ok {
		*b = data.Materialize()
	}
	return nil
}

func encode(m proto.Message) []byte {
	b, err := proto.Marshal(m)
	if err != nil {
		panic(err)
	}
	return b
}

// field returns a length-delimited field.
func field(number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
}

func (n *node) dial(addr string) *grpc.ClientConn {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(16<<20), // the node keeps most of an unread message
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<31-1), grpc.WaitForReady(true)))
	n.check(err)
	n.t.Cleanup(func() { conn.Close() })
	return conn
}

// opener opens a call and sends a request.
type opener func(ctx context.Context, i int) (grpc.ClientStream, error)

// open returns an opener for a method of either gRPC port. It uses 16 connections.
func (n *node) open(method string, request func(i int) []byte, opts ...grpc.CallOption) opener {
	addr := n.Addr()
	if strings.HasPrefix(method, "/etcd") {
		addr = n.EtcdAddr()
	}
	var conns [16]*grpc.ClientConn
	for i := range conns {
		conns[i] = n.dial(addr)
	}
	opts = append(opts, grpc.ForceCodecV2(rawCodec{}))
	return func(ctx context.Context, i int) (grpc.ClientStream, error) {
		stream, err := conns[i%len(conns)].NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, opts...)
		if err != nil {
			return nil, err
		}
		_ = stream.SendMsg(request(i)) // RecvMsg reports the error
		_ = stream.CloseSend()
		return stream, nil
	}
}

// same returns a function for open that gives all callers the same request.
func same(request []byte) func(int) []byte { return func(int) []byte { return request } }

// read makes the call, and reads all responses.
func (o opener) read(ctx context.Context, i int) error {
	stream, err := o(ctx, i)
	for err == nil {
		err = stream.RecvMsg(nil)
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// first makes the call, reads its first response, and ends it.
func (o opener) first(ctx context.Context, i int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := o(ctx, i)
	if err != nil {
		return err
	}
	return stream.RecvMsg(nil)
}

// untilLarge is like first, but reads up to a response of 1 MiB.
func (o opener) untilLarge(ctx context.Context, i int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := o(ctx, i)
	var b []byte
	for err == nil && len(b) < mib {
		err = stream.RecvMsg(&b)
	}
	return err
}

// rpc returns a call of a gRPC method.
func (n *node) rpc(method string, request proto.Message) call {
	return n.open(method, same(encode(request))).read
}

// do returns a call that sends an encoded Request on a new Do stream.
func (n *node) do(request []byte) call {
	open := n.open(doozerpb.Doozer_Do_FullMethodName, same(field(1, request)))
	return func(ctx context.Context, i int) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := open(ctx, i)
		var b []byte
		if err == nil {
			err = stream.RecvMsg(&b)
		}
		var res doozerpb.DoResponse
		if err == nil {
			err = proto.Unmarshal(b, &res)
		}
		if err == nil && res.Responses[0].GetError() != nil {
			err = fmt.Errorf("%v: %s", res.Responses[0].GetError().Code, res.Responses[0].GetError().Message)
		}
		return err
	}
}

// doTxn is do for an encoded TxnRequest.
func (n *node) doTxn(txn []byte) call {
	return n.do(append(encode(&doozerpb.Request{TimeoutMs: uint32(patience.Milliseconds())}), field(6, txn)...))
}

// leaveUnread makes calls that read nothing, and stay until the row ends.
func (n *node) leaveUnread(callers int, o opener) {
	var g errgroup.Group
	g.SetLimit(16) // more would starve the small writes of this process
	for i := range callers {
		g.Go(func() error {
			_, err := o(n.ctx, i)
			return err
		})
	}
	_ = g.Wait() // the node may close a connection
	n.checkAlive()
}

// web returns a call of the web port, or of the etcd port if the path begins with /v3/.
func (n *node) web(method, path string, body []byte) call {
	addr := n.WebAddr()
	if strings.HasPrefix(path, "/v3/") {
		addr = n.EtcdAddr()
	}
	return httpCall(addr, method, path, body)
}

// httpCall returns a call that makes an HTTP request on a new connection.
func httpCall(addr, method, path string, body []byte) call {
	transport := &http.Transport{DisableKeepAlives: true, DisableCompression: true, ExpectContinueTimeout: patience}
	return func(ctx context.Context, _ int) error {
		req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, bytes.NewReader(body))
		if err != nil {
			return err
		}
		if len(body) > 1<<20 {
			req.Header.Set("Expect", "100-continue")
		}
		res, err := transport.RoundTrip(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusOK {
			text, _ := io.ReadAll(res.Body)
			return fmt.Errorf("%s: %s", res.Status, text)
		}
		_, err = io.Copy(io.Discard, res.Body)
		return err
	}
}

// connect opens connections that send text, read nothing, and stay until the row ends.
func (n *node) connect(addr string, count int, text string) {
	// Loopback's large segments would let the kernel buffer megabytes for each connection.
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		set := func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400) }
		if err := c.Control(set); err != nil {
			return err
		}
		return err
	}}
	for range count {
		conn, err := dialer.Dial("tcp", addr)
		n.check(err)
		n.conns = append(n.conns, conn)
		_, _ = io.WriteString(conn, text) // the node may have closed the connection
	}
}

// closeConnections closes the connections of connect.
func (n *node) closeConnections() {
	for _, conn := range n.conns {
		conn.Close()
	}
	n.conns = nil
}

// get returns the text of an HTTP request.
func get(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n" }

func b64(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

// watchesPerKind is the number of watches that watch opens in each of its five ways.
const watchesPerKind = 60

// watch opens 300 watches of all files below dir and all etcd keys below it, on all ports. They
// read every event until the row ends.
func (n *node) watch(dir string) {
	n.t.Helper()
	files := &doozerpb.WatchRequest{Glob: dir + "/**"}
	keys := &pb.WatchCreateRequest{Key: []byte(dir + "/"), RangeEnd: []byte(dir + "0"), PrevKv: true}
	if dir == "/etcd" {
		keys.Key = []byte{0}
		keys.RangeEnd = []byte{0}
	}
	for _, c := range []call{
		n.rpc(doozerpb.Doozer_Watch_FullMethodName, files),
		n.rpc(doozerpb.Doozer_Watches_FullMethodName, &doozerpb.WatchesRequest{Open: []*doozerpb.WatchesRequest_Open{{Id: 1, Watch: files}}}),
		n.web("GET", "/v1/watch?glob="+url.QueryEscape(files.Glob), nil),
		n.rpc(pb.Watch_Watch_FullMethodName, &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: keys}}),
		n.web("POST", "/v3/watch", fmt.Appendf(nil, `{"create_request":{"key":%q,"range_end":%q}}`, b64(string(keys.Key)), b64(string(keys.RangeEnd)))),
	} {
		for i := range watchesPerKind {
			n.callers.Go(func() { _ = c(n.ctx, i) }) // a watch that can't keep up may be ended
		}
	}
	n.await("doozer_watchers", 5*watchesPerKind)
}
