package pipe

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/internal/sys/memnet"
)

// uploadConn is a connection whose writes wait, once it is busy, until it is closed.
type uploadConn struct {
	net.Conn
	busy   context.Context
	closed context.Context
	close  context.CancelFunc
}

func (c uploadConn) Write(b []byte) (int, error) {
	if c.busy.Err() != nil {
		<-c.closed.Done()
	}
	return c.Conn.Write(b)
}

func (c uploadConn) Close() error {
	c.close()
	return c.Conn.Close()
}

func TestCloseBehindUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network memnet.Net
		lis := network.Listen()
		server := grpc.NewServer()
		go server.Serve(lis)
		defer server.Stop()

		busy, upload := context.WithCancel(t.Context())
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			raw, err := network.Dial(ctx, addr)
			closed, cancel := context.WithCancel(t.Context())
			return uploadConn{raw, busy, closed, cancel}, err
		}
		var c Conn
		creds := grpc.WithTransportCredentials(c.Measure(insecure.NewCredentials()))
		cc, err := grpc.NewClient("passthrough:///"+lis.Addr().String(), creds, grpc.WithContextDialer(dial))
		if err != nil {
			t.Fatal(err)
		}
		c.ClientConn = cc
		c.Connect()
		synctest.Wait()

		upload()
		began := time.Now()
		c.Close()
		if took := time.Since(began); took != closeGrace {
			t.Errorf("Close took %v, want %v", took, closeGrace)
		}
	})
}
