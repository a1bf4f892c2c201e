package route

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/internal/sys/memnet"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// gRPC doesn't promise its texts. So the errors here are real, and an upgrade that changes
// them fails this test.
func TestStreamText(t *testing.T) {
	greet := func(text string) func(net.Listener) {
		return func(lis net.Listener) {
			for conn, err := lis.Accept(); err == nil; conn, err = lis.Accept() {
				go io.Copy(io.Discard, conn)
				io.WriteString(conn, text)
			}
		}
	}
	refused := &net.OpError{Op: "dial", Net: "tcp", Addr: &net.TCPAddr{Port: 1}, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for _, tt := range []struct {
		serve func(net.Listener) // nil if the port is closed
		tls   bool
		want  string
	}{
		{want: syscall.ECONNREFUSED.Error()},
		{serve: greet("HTTP/1.1 400 Bad Request\r\n\r\n"), want: "this is an HTTP port: "},
		{serve: greet("SSH-2.0-OpenSSH_9.2\r\n"), want: "the server at this address is not a doozer node"},
		{serve: greet("SSH-2.0-OpenSSH_9.2\r\n"), tls: true, want: "tls: first record"},
		{serve: func(lis net.Listener) { grpc.NewServer().Serve(lis) }, want: "this port does not serve clients: "},
	} {
		synctest.Test(t, func(t *testing.T) {
			var network memnet.Net
			addr := network.Free()
			dial := func(context.Context, string) (net.Conn, error) { return nil, refused }
			if tt.serve != nil {
				lis := network.ListenAt(addr)
				defer lis.Close()
				go tt.serve(lis)
				dial = network.Dial
			}
			creds := insecure.NewCredentials()
			if tt.tls {
				creds = credentials.NewTLS(&tls.Config{})
			}
			nodes := newNodeTable(Target{}, creds, []grpc.DialOption{grpc.WithContextDialer(dial)})
			_, err := nodes.Status(t.Context(), addr, &doozerpb.StatusRequest{})
			if got := StreamText(err); !strings.HasPrefix(got, tt.want) || IsDenied(err) {
				t.Errorf("StreamText(%v) = %q, want %q at its start, and no denial", err, got, tt.want)
			}
		})
	}
}
