package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

const (
	formatVersion  = 1
	segmentMagic   = "doozrwal"
	batchMagic     = 0x62_7a_6f_64 // "dozb", little endian
	batchHeaderLen = 40
)

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// checksum returns the CRC32C of b, continued from seed.
func checksum(seed uint32, b []byte) uint32 { return crc32.Update(seed, castagnoli(), b) }

// roundUp rounds n up to whole sectors.
func roundUp(n int64) int64 { return roundUpTo(n, sectorSize) }

// roundUpTo rounds n up to a multiple of unit.
func roundUpTo(n, unit int64) int64 { return (n + unit - 1) / unit * unit }

// segmentHeader is the first sector of a segment.
type segmentHeader struct {
	bootstrap [16]byte
	node      uint64
	seq       uint64 // sequence number of the segment, consecutive
	first     uint64 // index of its first entry when it was created; used only in the file name
	batch     uint64 // sequence number of its first batch
	size      int64  // preallocated bytes, header included
	salt      uint64 // random, so that no client knows the header's CRC; a stored segment may have 0
}

// A segment header is one sector, little endian. Magic, version and CRC keep their
// positions in all future versions, so a newer log can be distinguished from a
// damaged one.
//
//	0       8         12     16             32     40    48      56      64     72     80      508
//	+-------+---------+------+--------------+------+-----+-------+-------+------+------+-------+--------+
//	| magic | version | zero | bootstrap id | node | seq | first | batch | size | salt | zeros | CRC32C |
//	+-------+---------+------+--------------+------+-----+-------+-------+------+------+-------+--------+
//
// The CRC covers the 508 bytes before it.
func (h *segmentHeader) encode() []byte {
	b := make([]byte, sectorSize)
	le := binary.LittleEndian
	copy(b, segmentMagic)
	le.PutUint32(b[8:], formatVersion)
	copy(b[16:32], h.bootstrap[:])
	le.PutUint64(b[32:], h.node)
	le.PutUint64(b[40:], h.seq)
	le.PutUint64(b[48:], h.first)
	le.PutUint64(b[56:], h.batch)
	le.PutUint64(b[64:], uint64(h.size))
	le.PutUint64(b[72:], h.salt)
	le.PutUint32(b[508:], checksum(0, b[:508]))
	return b
}

// headerSum returns the CRC of an encoded segment header. It seeds the CRCs of the
// segment's batch headers, which ties each batch to this segment of this node.
func headerSum(b []byte) uint32 { return binary.LittleEndian.Uint32(b[508:]) }

// decodeSegmentHeader parses the first sector of a segment. The error is
// ErrNewerFormat or describes the damage.
func decodeSegmentHeader(b []byte) (h segmentHeader, err error) {
	le := binary.LittleEndian
	if !bytes.Equal(b[:8], []byte(segmentMagic)) {
		return h, fmt.Errorf("no segment header")
	}
	if headerSum(b) != checksum(0, b[:508]) {
		return h, fmt.Errorf("segment header fails its checksum")
	}
	if v := le.Uint32(b[8:]); v != formatVersion {
		return h, fmt.Errorf("%w: format %d, this version reads %d", ErrNewerFormat, v, formatVersion)
	}
	copy(h.bootstrap[:], b[16:32])
	h.node = le.Uint64(b[32:])
	h.seq = le.Uint64(b[40:])
	h.first = le.Uint64(b[48:])
	h.batch = le.Uint64(b[56:])
	h.size = int64(le.Uint64(b[64:]))
	h.salt = le.Uint64(b[72:])
	return h, nil
}

// batchHeader is the start of a batch, at a sector boundary.
type batchHeader struct {
	length  uint32 // of the payload, without padding
	sum     uint32 // CRC32C of payload and padding
	seq     uint64 // consecutive over the whole log, from 1
	durable uint64 // all batches up to this number were synced before this batch was written
	zeros   uint32 // number of sectors that were all zero when the batch was written
}

// extent returns the size of the batch on disk: header, payload and padding.
func (h *batchHeader) extent() int64 { return roundUp(batchHeaderLen + int64(h.length)) }

// A batch is little endian and padded with zeros to whole sectors.
//
//	0       4       8        12      16    24        32      36     40
//	+-------+-------+--------+-------+-----+---------+-------+------+---------+---------+
//	| magic | CRC   | length | sum   | seq | durable | zeros | zero | payload | padding |
//	+-------+-------+--------+-------+-----+---------+-------+------+---------+---------+
//
// CRC covers bytes 8 to 40 and is seeded with the CRC of the segment header.
//
// sealBatch fills in the header of b and pads it. b has batchHeaderLen unused
// bytes, followed by the payload. seed is the CRC of the segment header.
func sealBatch(b []byte, seed uint32, seq, durable uint64) []byte {
	length := len(b) - batchHeaderLen
	b = append(b, make([]byte, roundUp(int64(len(b)))-int64(len(b)))...)
	le := binary.LittleEndian
	clear(b[:batchHeaderLen])
	le.PutUint32(b, batchMagic)
	le.PutUint32(b[8:], uint32(length))
	le.PutUint32(b[12:], checksum(0, b[batchHeaderLen:]))
	le.PutUint64(b[16:], seq)
	le.PutUint64(b[24:], durable)
	le.PutUint32(b[32:], zeroSectors(b))
	le.PutUint32(b[4:], checksum(seed, b[8:batchHeaderLen]))
	return b
}

// decodeBatchHeader parses the batch header at the start of sector b. ok is false
// if b is not the header of a batch of this segment.
func decodeBatchHeader(b []byte, seed uint32) (h batchHeader, ok bool) {
	le := binary.LittleEndian
	if le.Uint32(b) != batchMagic || le.Uint32(b[4:]) != checksum(seed, b[8:batchHeaderLen]) {
		return h, false
	}
	return batchHeader{
		length:  le.Uint32(b[8:]),
		sum:     le.Uint32(b[12:]),
		seq:     le.Uint64(b[16:]),
		durable: le.Uint64(b[24:]),
		zeros:   le.Uint32(b[32:]),
	}, true
}

// zeroSectors counts the sectors of b that are all zero.
func zeroSectors(b []byte) (n uint32) {
	for ; len(b) >= sectorSize; b = b[sectorSize:] {
		if isZero(b[:sectorSize]) {
			n++
		}
	}
	return n
}

// isZero reports whether b is all zero.
func isZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }
