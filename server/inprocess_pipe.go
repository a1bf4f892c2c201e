package server

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/test/bufconn"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// Pipe returns options that connect a Go client to this node in memory. The client acts as the
// caller of ctx, a result of WithCaller. Its calls are authorized, limited and audited like calls
// on the client port. stop closes the pipe.
func (api InProcessAPI) Pipe(ctx context.Context) (opts []grpc.DialOption, stop func()) {
	caller, _ := peer.FromContext(ctx)
	lis := bufconn.Listen(pipeBuffer)
	srv := grpc.NewServer(api.s.options(Credentials{Listener: callerCredentials{insecure.NewCredentials(), caller.AuthInfo}})...)
	doozerpb.RegisterDoozerServer(api.s.admission.Registrar(srv), api.s)
	api.s.wg.Go(func() { _ = srv.Serve(pipeListener{lis, caller.Addr}) }) // ends with Stop
	return []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }),
		grpc.WithPerRPCCredentials(authorizationHeader(metadata.ValueFromIncomingContext(ctx, "authorization"))),
	}, srv.Stop
}

// pipeBuffer is the size of each direction of a pipe, in bytes.
const pipeBuffer = 64 << 10

// callerCredentials gives each connection the credentials that the caller has proved on another
// port.
type callerCredentials struct {
	credentials.TransportCredentials
	info credentials.AuthInfo
}

func (p callerCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return c, p.info, nil
}

// authorizationHeader repeats the caller's Authorization header, if it has one.
type authorizationHeader []string

func (authorizationHeader) RequireTransportSecurity() bool { return false }

func (a authorizationHeader) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if len(a) == 0 {
		return nil, nil
	}
	return map[string]string{"authorization": a[0]}, nil
}

// pipeListener gives its connections the caller's address.
type pipeListener struct {
	net.Listener
	caller net.Addr
}

func (l pipeListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return pipeConn{c, l.caller}, err
}

type pipeConn struct {
	net.Conn
	caller net.Addr
}

func (c pipeConn) RemoteAddr() net.Addr { return c.caller }
