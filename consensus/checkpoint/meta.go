package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const (
	// Format is the version of the exported stream and of the redo file.
	Format = 1
	// fileFormat is the version of the database file.
	fileFormat = 2
	// partialFlag is added to the version of a file that has only a part of a
	// commit, so that older versions of doozer reject the file.
	partialFlag = 1 << 31
)

// errUnfinished means that the file has only a part of the commit described by its
// meta.
var errUnfinished = errors.New("a part of a commit")

// Meta describes a state. The state includes all entries up to Index, which has the
// given Term. ConfState has the members at that index. The empty state has Index 0.
type Meta struct {
	Index, Term uint64
	ConfState   *raftpb.ConfState
}

func (m Meta) clone() Meta {
	if m.ConfState != nil {
		m.ConfState = proto.Clone(m.ConfState).(*raftpb.ConfState)
	}
	return m
}

// An encoded Meta is big-endian:
//
//	format 4 | index 8 | term 8 | ConfState (protobuf, may be empty) | CRC-32C of the rest 4
const metaFixed = 4 + 8 + 8 + 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (m Meta) encode() []byte { return m.encodeAs(Format) }

func (m Meta) encodeAs(format uint32) []byte {
	b := make([]byte, 0, 64)
	b = binary.BigEndian.AppendUint32(b, format)
	b = binary.BigEndian.AppendUint64(b, m.Index)
	b = binary.BigEndian.AppendUint64(b, m.Term)
	if m.ConfState != nil {
		var err error
		if b, err = (proto.MarshalOptions{Deterministic: true}).MarshalAppend(b, m.ConfState); err != nil {
			panic(fmt.Sprintf("checkpoint: encode members %v: %v", m.ConfState, err)) // can't happen, since a ConfState has only numbers
		}
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeMeta decodes a Meta. For an unknown format it returns ErrNewerFormat, even
// if the rest is invalid. For a partial commit it returns both the meta and
// errUnfinished.
func decodeMeta(b []byte) (Meta, error) {
	if len(b) < metaFixed {
		return Meta{}, errors.New("meta is too short")
	}
	f := binary.BigEndian.Uint32(b)
	unfinished := f&partialFlag != 0
	f &^= partialFlag
	if f > fileFormat {
		return Meta{}, fmt.Errorf("%w: format %d, this version reads %d", ErrNewerFormat, f, fileFormat)
	} else if f == 0 {
		return Meta{}, errors.New("meta has format 0")
	}
	body := b[:len(b)-4]
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(b[len(b)-4:]) {
		return Meta{}, errors.New("meta fails its checksum")
	}
	m := Meta{Index: binary.BigEndian.Uint64(b[4:]), Term: binary.BigEndian.Uint64(b[12:])}
	if len(body) > 20 {
		m.ConfState = &raftpb.ConfState{}
		if err := proto.Unmarshal(body[20:], m.ConfState); err != nil {
			return Meta{}, fmt.Errorf("meta has invalid members: %w", err)
		}
	}
	if unfinished {
		return m, errUnfinished
	}
	return m, nil
}
