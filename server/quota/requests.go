package quota

import doozerpb "github.com/doozer-store/doozer/proto"

// SmallRequest is the memory in bytes that a call can always have for its requests, so that
// heartbeats don't suffer from other programs' writes. The number of calls bounds their sum.
const SmallRequest = 8 << 10

// AddUnfinished adds n, which may be negative, to the bytes of h's requests. It reports
// whether h or the node exceeds its limit; see Limits.RequestBytes.
func (h *Share) AddUnfinished(n int) (exceeded bool) {
	for s := h; s != nil; s = s.node {
		s.requestBytes.Add(int64(n))
	}
	return h.requestsExceed(4)
}

// RequestsScarce reports whether requests use over half of h's limit, or of the node's.
func (h *Share) RequestsScarce() bool { return h.requestsExceed(2) }

// requestsExceed reports whether requests use more than some quarters of h's limit, or of the
// node's.
func (h *Share) requestsExceed(quarters int64) bool {
	if 4*h.requestBytes.Load() > quarters*int64(h.requestLimit()) {
		return true
	}
	return h.node != nil && h.node.requestsExceed(quarters)
}

// requestLimit returns the bytes that h's requests may use.
func (h *Share) requestLimit() int {
	if h.node == nil {
		return h.of.limits.nodeRequestBytes()
	}
	return h.of.limits.RequestBytes
}

// Hold is the part of Limits.RequestBytes that a call has for the requests that it has
// received. The zero Hold has no limit. Only one goroutine at a time may use a Hold.
type Hold struct {
	share *Share
	bytes int // beyond SmallRequest
}

// NewHold returns a Hold without bytes.
func (h *Share) NewHold() Hold { return Hold{share: h} }

// Resize sets the size of h to n bytes. It returns an error, and changes nothing, if h would
// grow while requests use three quarters of their limit. The last quarter is for messages that
// are still arriving, which can only be refused by closing their connection.
//
// A Hold counts with at most half of the limit. So the largest request fits on any node, but
// not twice.
func (h *Hold) Resize(n int) *doozerpb.Error {
	if h.share == nil {
		return nil
	}
	growth := min(max(0, n-SmallRequest), h.Max()) - h.bytes
	if growth == 0 {
		return nil
	}
	if growth > SmallRequest && !h.share.of.heap.canDecode(n) {
		return noMemory(n)
	}
	h.share.AddUnfinished(growth)
	if growth > 0 && h.share.requestsExceed(3) {
		h.share.AddUnfinished(-growth)
		h.share.Refused()
		return noMemory(n)
	}
	h.bytes += growth
	h.share.of.heap.held.Add(int64(growth))
	return nil
}

// Max returns the most bytes with which h counts. It must not be the zero Hold.
func (h *Hold) Max() int { return h.share.requestLimit() / 2 }

// Release returns all bytes of h.
func (h *Hold) Release() { h.Resize(0) }
