package admission

import (
	"crypto/rand"
	"io"
	"net"
	"testing"
	"time"

	"github.com/doozer-store/doozer/server/quota"
)

// A call of which grpc has sent no piece is not stalled while the kernel sends earlier bytes.
func TestDrainingConnectionIsNotStalled(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	client, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	raw, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	ac, _, _ := newTestController(t, quota.Limits{}, nil)
	ac.cfg.Identify = nil // a cluster without keys
	conn, _, err := ac.Credentials(nil).ServerHandshake(raw)
	if err != nil {
		t.Fatal(err)
	}
	r := &unsentResponse{conn: conn.(*countedConn), progress: new(progressPool)}
	if !r.Stalled(time.Hour) {
		t.Error("the call is not stalled, although its connection is idle")
	}
	go io.Copy(conn, rand.Reader) // ends with the connection
	for deadline := time.Now().Add(time.Minute); r.Stalled(time.Hour); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the call is stalled, although its client has just taken bytes")
		}
	}
}
