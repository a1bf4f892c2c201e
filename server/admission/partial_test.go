package admission

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/server/quota"
)

// TestFrames checks that the payload does not depend on how the bytes are split.
func TestFrames(t *testing.T) {
	const headers, ping = 1, 6
	all := []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	want := 0
	for _, f := range []struct{ kind, size int }{{headers, 30}, {frameData, 70_000}, {frameData, 0}, {ping, 8}, {frameData, 1}} {
		all = append(all, byte(f.size>>16), byte(f.size>>8), byte(f.size), byte(f.kind), 0, 0, 0, 0, 1)
		all = append(all, make([]byte, f.size)...)
		if f.kind == frameData {
			want += f.size
		}
	}
	for _, size := range []int{1, 2, 7, 9, 25, 4096, len(all)} {
		f := frameScanner{skip: prefaceBytes}
		got := 0
		for part := range slices.Chunk(all, size) {
			got += f.payload(part)
		}
		if got != want {
			t.Errorf("in parts of %d bytes: %d, want %d", size, got, want)
		}
	}
}

// The bytes of a canceled message never reach a handler. They must not count for ever.
func TestStaleBytesCloseTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		ac, _, _ := newTestController(t, quota.Limits{RequestBytes: 5 * size}, nil)
		var closed atomic.Int64
		send := func() *partialRequests {
			pr := &partialRequests{share: ac.cfg.Shares.Unidentified}
			pr.closeConn = func() {
				closed.Add(1)
				pr.close()
			}
			t.Cleanup(pr.close)
			if err := pr.read(dataFrame(size)); err != nil {
				t.Fatal(err)
			}
			return pr
		}
		send()
		send().received(size)
		synctest.Sleep(2 * staleAfter)
		if closed.Load() != 0 {
			t.Error("a connection was closed although memory is plentiful")
		}
		send()
		send()
		synctest.Sleep(staleAfter / 2)
		if closed.Load() != 1 || ac.cfg.Shares.Unidentified.RequestsScarce() {
			t.Errorf("%d connections were closed, want only the stale one", closed.Load())
		}
	})
}

func TestReceivedBytesAreNotStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		ac, _, _ := newTestController(t, quota.Limits{RequestBytes: 5 * size}, nil)
		pr := &partialRequests{share: ac.cfg.Shares.Unidentified}
		pr.closeConn = func() { t.Error("a connection without unfinished messages was closed") }
		defer pr.close()
		if err := pr.read(dataFrame(size)); err != nil {
			t.Fatal(err)
		}
		pr.received(size)
		pr.share.AddRequestBytes(4 * size) // other connections make memory scarce
		synctest.Sleep(staleAfter + time.Second)
	})
}

// dataFrame returns a DATA frame with a payload of the given size.
func dataFrame(size int) []byte {
	header := []byte{byte(size >> 16), byte(size >> 8), byte(size), frameData, 0, 0, 0, 0, 1}
	return append(header, make([]byte, size)...)
}
