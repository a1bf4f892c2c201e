package quota

import doozerpb "github.com/doozer-store/doozer/proto"

// SmallRequest is the memory in bytes that a call can always have for its requests, so that
// heartbeats don't suffer from other programs' writes. The number of calls bounds their sum.
const SmallRequest = 8 << 10

// AddRequestBytes adds n, which may be negative, to the bytes of sh's requests. It reports
// whether sh or the node exceeds its limit; see Limits.RequestBytes.
func (sh *Share) AddRequestBytes(n int) (exceeded bool) {
	for s := sh; s != nil; s = s.node {
		s.requestBytes.Add(int64(n))
	}
	return sh.requestsExceed(4)
}

// RequestsScarce reports whether requests use over half of sh's limit, or of the node's.
func (sh *Share) RequestsScarce() bool { return sh.requestsExceed(2) }

// requestsExceed reports whether requests use more than some quarters of sh's limit, or of the
// node's.
func (sh *Share) requestsExceed(quarters int64) bool {
	if 4*sh.requestBytes.Load() > quarters*int64(sh.requestLimit()) {
		return true
	}
	return sh.node != nil && sh.node.requestsExceed(quarters)
}

// requestLimit returns the bytes that sh's requests may use.
func (sh *Share) requestLimit() int {
	if sh.node == nil {
		return sh.all.limits.nodeRequestBytes()
	}
	return sh.all.limits.RequestBytes
}

// RequestHold is the part of Limits.RequestBytes that a call has for the requests that it has
// received. The zero RequestHold has no limit. Only one goroutine at a time may use a RequestHold.
type RequestHold struct {
	share *Share
	bytes int // beyond SmallRequest
}

// NewRequestHold returns a RequestHold without bytes.
func (sh *Share) NewRequestHold() RequestHold { return RequestHold{share: sh} }

// Resize sets the size of h to n bytes. It returns an error, and changes nothing, if h would
// grow while requests use three quarters of their limit. The last quarter is for messages that
// are still arriving, which can only be refused by closing their connection.
//
// A RequestHold counts with at most half of the limit. So the largest request fits on any node, but
// not twice.
func (h *RequestHold) Resize(n int) *doozerpb.Error {
	if h.share == nil {
		return nil
	}
	growth := min(max(0, n-SmallRequest), h.Max()) - h.bytes
	if growth == 0 {
		return nil
	}
	if growth > SmallRequest && !h.share.all.heap.canDecode(n) {
		return noMemory(n)
	}
	h.share.AddRequestBytes(growth)
	if growth > 0 && h.share.requestsExceed(3) {
		h.share.AddRequestBytes(-growth)
		h.share.RecordRefusal()
		return noMemory(n)
	}
	h.bytes += growth
	h.share.all.heap.held.Add(int64(growth))
	return nil
}

// Max returns the most bytes with which h counts. It must not be the zero RequestHold.
func (h *RequestHold) Max() int { return h.share.requestLimit() / 2 }

// Release returns all bytes of h.
func (h *RequestHold) Release() { h.Resize(0) }
