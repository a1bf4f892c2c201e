package httpapi

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"strconv"
	"strings"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// eventID is the id of an event in a watch, such as 812.283914. Its integer part is
// the rev up to which all changes were delivered. Its fraction identifies the
// store, because the revs of different stores are not comparable. Only clients that
// ask for the fraction get it, because other clients may parse the id as an
// integer. After a restore, these other clients get the epoch instead, as in 812-2.
type eventID struct {
	rev   int64
	store uint32 // storeNumber; 0 if unknown
	epoch uint64 // 0 if unknown
}

func (id eventID) String() string {
	text := strconv.FormatInt(id.rev, 10)
	if id.store != 0 {
		text += "." + strconv.FormatUint(uint64(id.store), 10)
	}
	if id.epoch != 0 {
		text += "-" + strconv.FormatUint(id.epoch, 10)
	}
	return text
}

// parseID parses an id with a fraction, an epoch or neither.
func parseID(text string) (id eventID, ok bool) {
	rev, epoch, hasEpoch := strings.Cut(text, "-")
	rev, store, hasStore := strings.Cut(rev, ".")
	n, err := strconv.ParseUint(rev, 10, 63)
	id.rev = int64(n)
	if hasStore && err == nil {
		n, err = strconv.ParseUint(store, 10, 32)
		id.store = uint32(n)
	}
	if hasEpoch && err == nil {
		id.epoch, err = strconv.ParseUint(epoch, 10, 64)
	}
	ok = err == nil && id.rev < math.MaxInt64 && hasStore == (id.store != 0) && hasEpoch == (id.epoch != 0) && !(hasStore && hasEpoch)
	return id, ok
}

// mayBeOf reports whether the store that sent h can have issued the id. h must be
// from a watch that has asked a majority. The rev in h is then at least as high as
// the rev of any event that another node has sent before. For the same reason, h
// lacks a cluster only if the store is new.
func (id eventID) mayBeOf(h *doozerpb.Header) bool {
	return id.rev <= h.GetRev() &&
		(id.store == 0 || id.store == storeNumber(h)) &&
		(id.epoch == 0 || id.epoch == h.GetEpoch())
}

// storeNumber returns a number for the cluster and its history. Two stores have the
// same number with a probability of 1 in 400,000. The number is 0 if the node does
// not know its cluster yet. As the fraction of an event id, the number is less than
// a half, so that programs that round the id get the rev.
func storeNumber(h *doozerpb.Header) uint32 {
	if len(h.GetClusterId()) == 0 || h.GetEpoch() == 0 {
		return 0
	}
	b := append([]byte(nil), h.ClusterId...)
	b = binary.BigEndian.AppendUint64(b, h.Epoch)
	b = append(b, h.History...)
	return 100_000 + crc32.ChecksumIEEE(b)%400_000
}
