package quota

import (
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// SmallRequest is the memory in bytes that a call can always have for its requests, so that
// heartbeats don't suffer from other programs' writes. The number of calls bounds their sum.
const SmallRequest = 8 << 10

// AddUnfinished adds n, which may be negative, to the bytes of h's requests. It reports
// whether they exceed Limits.RequestBytes, or those of all identities twice that.
func (h *Share) AddUnfinished(n int) (exceeded bool) {
	return h.addRequestBytes(n, h.of.limits.RequestBytes)
}

// addRequestBytes is AddUnfinished with another limit for an identity.
func (h *Share) addRequestBytes(n, limit int) (exceeded bool) {
	if h.node == nil {
		return h.requestBytes.Add(int64(n)) > 2*int64(limit)
	}
	exceeded = h.node.addRequestBytes(n, limit)
	return h.requestBytes.Add(int64(n)) > int64(limit) || exceeded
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
func (h *Hold) Resize(n int) *doozerpb.Error {
	growth := max(0, n-SmallRequest) - h.bytes
	if growth == 0 || h.share == nil {
		return nil
	}
	exceeded := h.share.addRequestBytes(growth, h.share.of.limits.RequestBytes/4*3)
	if exceeded && growth > 0 {
		h.share.AddUnfinished(-growth)
		h.share.Refused()
		return wire.Overloaded("the node has no memory for more large requests at present; nothing was done")
	}
	h.bytes += growth
	return nil
}

// Release returns all bytes of h.
func (h *Hold) Release() { h.Resize(0) }
