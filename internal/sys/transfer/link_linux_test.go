package transfer

import (
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"testing"
	"time"
)

// connect returns both ends of a TCP connection.
func connect(t *testing.T) (server, client *net.TCPConn) {
	lis, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	client, err = net.DialTCP("tcp", nil, lis.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	server, err = lis.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return server, client
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timeout while waiting until %s", what)
		}
	}
}

// stuckBody is a body whose first write never completes, like one to a full kernel buffer.
type stuckBody struct{ conn net.Conn }

func (s stuckBody) Write(p []byte) (int, error) {
	for {
		if _, err := s.conn.Write(p); err != nil {
			return 0, err
		}
	}
}

// A response is stalled only while its client doesn't read, even if no write returns.
func TestReadingClientIsNotStalled(t *testing.T) {
	const stall = 100 * time.Millisecond
	server, client := connect(t)
	wrapped := tls.Server(NewConn(server), nil)
	if LinkOf(wrapped).Draining(time.Hour) {
		t.Error("a connection without waiting bytes is draining")
	}
	w := httptest.NewRecorder()
	r := NewResponse(WithLink(t.Context(), wrapped), w, stuckBody{server}, time.Hour)
	go r.Write(make([]byte, writeBytes)) // ends with the connection

	await(t, "the response is stalled", func() bool { return r.Stalled(stall) })
	await(t, "the client's reading shows", func() bool {
		if _, err := io.CopyN(io.Discard, client, 16<<10); err != nil {
			t.Fatal(err)
		}
		return !r.Stalled(stall)
	})
	await(t, "the response is stalled again", func() bool { return r.Stalled(stall) })
}
