package membership

import (
	"context"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ports"
)

// whoTimeout bounds a request for the identity of the node at an address.
const whoTimeout = 3 * time.Second

// dialTimeout limits a single connection, since the machine at an address may be gone.
const dialTimeout = 2 * time.Second

// dialOnce returns a connection for a single call to a node.
func (m *Member) dialOnce(addr string, creds credentials.TransportCredentials) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds), grpc.WithNoProxy(), m.cfg.Network.DialOption(),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: dialTimeout}))
}

// whoAt asks the node at addr for its identity. It takes at most whoTimeout.
func (m *Member) whoAt(ctx context.Context, addr string, creds credentials.TransportCredentials) (*doozerpb.WhoResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, whoTimeout)
	defer cancel()
	conn, err := m.dialOnce(addr, creds)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return doozerpb.NewOperatorClient(conn).Who(ctx, &doozerpb.WhoRequest{})
}

// handshakeFailed is the prefix that gRPC adds to an error about a node's key.
const handshakeFailed = "authentication handshake failed: "

// plainMessage returns the message of a gRPC error without the prefixes that gRPC
// adds to the reason why a node can't be reached.
func plainMessage(err error) string {
	if status.Code(err) == codes.DeadlineExceeded {
		return "no answer in time"
	}
	text := status.Convert(err).Message()
	if quoted, ok := strings.CutPrefix(text, "connection error: desc = "); ok {
		if inner, err := strconv.Unquote(quoted); err == nil {
			text = inner
		}
	}
	for _, wrap := range []string{"transport: ", "Error while dialing: ", handshakeFailed} {
		text = strings.TrimPrefix(text, wrap)
	}
	return text
}

// serveWhileStarting answers calls on lis while the node starts, until stop is called. stop closes
// lis.
func serveWhileStarting(lis net.Listener, creds credentials.TransportCredentials, desc *grpc.ServiceDesc, service any) (stop func()) {
	srv := grpc.NewServer(grpc.Creds(creds), grpc.ConnectionTimeout(ports.HandshakeTimeout))
	srv.RegisterService(desc, service)
	var serving sync.WaitGroup
	serving.Go(func() { _ = srv.Serve(lis) }) // after an error, callers report that the node does not answer
	return func() {
		if p, ok := lis.(*ports.Port); ok {
			p.CloseRecent()
		}
		srv.Stop()
		serving.Wait() // a Serve that starts after Stop closes lis only then
	}
}

// serveWho answers Who with r while the node joins or claims a cluster; see serveWhileStarting.
func (m *Member) serveWho(lis net.Listener, r *doozerpb.WhoResponse) (stop func()) {
	return serveWhileStarting(lis, m.cfg.Keys.Serve(), &doozerpb.Operator_ServiceDesc, whoServer{response: r})
}

type whoServer struct {
	doozerpb.UnimplementedOperatorServer
	response *doozerpb.WhoResponse
}

// Who implements doozerpb.OperatorServer.
func (s whoServer) Who(context.Context, *doozerpb.WhoRequest) (*doozerpb.WhoResponse, error) {
	return s.response, nil
}

// Join implements doozerpb.OperatorServer. A node that joins retries after this
// error.
func (s whoServer) Join(context.Context, *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	return nil, status.Error(codes.Unavailable, "the node is starting")
}
