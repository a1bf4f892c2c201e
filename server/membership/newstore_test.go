package membership

import (
	"testing"
	"time"

	"github.com/doozer-store/doozer/server/ports"
)

// TestSilentCaller checks that a connection without a handshake does not delay the start
// of a new store.
func TestSilentCaller(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		lis := must(m.cfg.Network.Open(ports.Peer, "127.9.9.9:8056"))
		start := time.Now()
		defer must(m.cfg.Network.Dial(t.Context(), "127.9.9.9:8056")).Close()
		if h := awaitHello(lis, time.Second); h != nil || time.Since(start) != time.Second {
			t.Errorf("hello %v after %v", h, time.Since(start))
		}
	})
}
