package wal

import "encoding/binary"

// Helpers for the external tests, to build and read segments.

var SegmentName = segmentName

const BatchHeaderLen = batchHeaderLen

// MakeSegment returns the first segment of a log, with one batch for each payload.
func MakeSegment(o Options, size int64, payloads ...[]byte) []byte {
	h := segmentHeader{bootstrap: o.BootstrapID, node: o.Node, seq: 1, first: 1, batch: 1, size: size}
	b := h.encode()
	sum := headerSum(b)
	for i, p := range payloads {
		b = append(b, sealBatch(append(make([]byte, batchHeaderLen), p...), sum, uint64(i+1), uint64(i))...)
	}
	return append(b, make([]byte, max(0, size-int64(len(b))))...)
}

// SetVersion changes the format version of a segment and updates the checksum.
func SetVersion(segment []byte, v byte) {
	segment[8] = v
	sum := checksum(0, segment[:508])
	for i := range 4 {
		segment[508+i] = byte(sum >> (8 * i))
	}
}

// Batches returns the start and end offsets of the batches in a segment.
func Batches(segment []byte) (extents [][2]int64) {
	sum := headerSum(segment)
	for off := int64(sectorSize); off < int64(len(segment)); {
		h, ok := decodeBatchHeader(segment[off:], sum)
		if !ok {
			break
		}
		extents = append(extents, [2]int64{off, off + h.extent()})
		off += h.extent()
	}
	return extents
}

// Payload returns a payload with records of each kind, as a seed for fuzzing.
func Payload() []byte {
	b := appendUints(nil, recordBase, 0, 0, 0)
	b = appendUints(b, recordHardState, 3, 2, 0)
	for _, e := range sampleEntries() {
		b, _, _ = appendEntry(b, e)
	}
	return appendUints(b, recordReset, 9, 3)
}

// Forge returns a batch with a HardState, as a client could compute it for a segment:
// the client knows all of the segment's header except its salt.
func Forge(segment []byte, seq, term, vote uint64) []byte {
	h, _ := decodeSegmentHeader(segment)
	h.salt = 0
	b := appendUints(make([]byte, batchHeaderLen), recordReset, 1, 1)
	b = appendUints(b, recordHardState, term, vote, 1)
	return sealBatch(b, headerSum(h.encode()), seq, seq-1)
}

// Unsalt turns a segment into one of an older version, which has no salt.
func Unsalt(segment []byte) {
	extents := Batches(segment)
	h, _ := decodeSegmentHeader(segment)
	h.salt = 0
	copy(segment, h.encode())
	for _, x := range extents {
		b := segment[x[0]:]
		binary.LittleEndian.PutUint32(b[4:], checksum(headerSum(segment), b[8:batchHeaderLen]))
	}
}
