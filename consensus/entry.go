package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// A log entry has this storage format:
//
//	version  1 byte, 1
//	time     8 bytes, little endian: the leader's clock, nanoseconds since 1970
//	groups   until the end
//
// A group contains commands that one process proposed together. A leader copies the
// groups that other nodes forward without changing them:
//
//	origin   uvarint, node id
//	nonce    8 bytes, little endian: random for each process
//	count    uvarint, at least 1
//	commands count times: uvarint id (rising), uvarint length, bytes
//
// Raft itself proposes the entries without data.
const entryVersion = 1

const entryHeaderSize = 9

var errBadEntry = errors.New("malformed log entry")

func appendEntryHeader(dst []byte, now int64) []byte {
	dst = append(dst, entryVersion)
	return binary.LittleEndian.AppendUint64(dst, uint64(now))
}

// appendGroup appends the commands of ps as a group.
func appendGroup(dst []byte, origin, nonce uint64, ps []*Proposal) []byte {
	dst = binary.AppendUvarint(dst, origin)
	dst = binary.LittleEndian.AppendUint64(dst, nonce)
	dst = binary.AppendUvarint(dst, uint64(len(ps)))
	for _, p := range ps {
		dst = binary.AppendUvarint(dst, p.id)
		dst = binary.AppendUvarint(dst, uint64(len(p.Data)))
		dst = append(dst, p.Data...)
	}
	return dst
}

// commandGroup is a decoded group. The entryReader reuses its slices, and the commands
// alias the entry.
type commandGroup struct {
	origin, nonce uint64
	ids           []uint64
	commands      [][]byte
}

// entryReader decodes entries. It reuses its slices for each entry.
type entryReader struct {
	ids      []uint64
	commands [][]byte
	groups   []commandGroup
}

// decode splits an entry into its groups. The result is valid until the next call.
// Errors wrap errBadEntry or ErrNewerFormat. decode never panics.
func (r *entryReader) decode(data []byte) (now int64, groups []commandGroup, err error) {
	if len(data) > 0 && data[0] > entryVersion {
		return 0, nil, fmt.Errorf("%w: entry format %d, but this version reads only up to %d", ErrNewerFormat, data[0], entryVersion)
	}
	if len(data) < entryHeaderSize {
		return 0, nil, fmt.Errorf("%w: %d bytes", errBadEntry, len(data))
	}
	if data[0] != entryVersion {
		return 0, nil, fmt.Errorf("%w: version %d", errBadEntry, data[0])
	}
	now = int64(binary.LittleEndian.Uint64(data[1:]))
	r.ids = r.ids[:0]
	r.commands = r.commands[:0]
	r.groups = r.groups[:0]
	rest := data[entryHeaderSize:]
	for len(rest) > 0 {
		if rest, err = r.decodeGroup(rest); err != nil {
			return 0, nil, err
		}
	}
	// r.ids and r.commands may have moved while they grew, so the groups get their
	// parts only now.
	at := 0
	for i := range r.groups {
		n := len(r.groups[i].ids)
		r.groups[i].ids = r.ids[at : at+n]
		r.groups[i].commands = r.commands[at : at+n]
		at += n
	}
	return now, r.groups, nil
}

// decodeGroup decodes one group and returns the bytes that follow it.
func (r *entryReader) decodeGroup(b []byte) ([]byte, error) {
	origin, n := binary.Uvarint(b)
	if n <= 0 || len(b) < n+8 {
		return nil, fmt.Errorf("%w: group header", errBadEntry)
	}
	nonce := binary.LittleEndian.Uint64(b[n:])
	b = b[n+8:]
	count, n := binary.Uvarint(b)
	// A command takes at least two bytes, which bounds count.
	if n <= 0 || count == 0 || count > uint64(len(b))/2 {
		return nil, fmt.Errorf("%w: %d commands", errBadEntry, count)
	}
	b = b[n:]
	first := len(r.ids)
	for range count {
		id, n := binary.Uvarint(b)
		if n <= 0 {
			return nil, fmt.Errorf("%w: command id", errBadEntry)
		}
		if len(r.ids) > first && id <= r.ids[len(r.ids)-1] {
			return nil, fmt.Errorf("%w: command id %d after %d", errBadEntry, id, r.ids[len(r.ids)-1])
		}
		b = b[n:]
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			return nil, fmt.Errorf("%w: command of %d bytes", errBadEntry, size)
		}
		b = b[n:]
		r.ids = append(r.ids, id)
		r.commands = append(r.commands, b[:size:size])
		b = b[size:]
	}
	r.groups = append(r.groups, commandGroup{origin: origin, nonce: nonce, ids: r.ids[first:]})
	return b, nil
}

// decodeForward decodes what a follower forwards: the id up to which the leader
// must have accepted all commands, and one group of commands of that follower. The
// group is decoded into r and also returned in its encoded form.
func (r *entryReader) decodeForward(data []byte, from uint64) (before uint64, group []byte, err error) {
	before, n := binary.Uvarint(data)
	if n <= 0 {
		return 0, nil, fmt.Errorf("%w: preceding command id", errBadEntry)
	}
	rest, err := r.decodeGroup(data[n:])
	switch {
	case err != nil:
		return 0, nil, err
	case len(rest) > 0:
		return 0, nil, fmt.Errorf("%w: %d bytes after the group", errBadEntry, len(rest))
	case r.groups[0].origin != from:
		return 0, nil, fmt.Errorf("%w: group belongs to node %d", errBadEntry, r.groups[0].origin)
	case r.groups[0].ids[0] <= before:
		return 0, nil, fmt.Errorf("%w: command id %d after %d", errBadEntry, r.groups[0].ids[0], before)
	}
	return before, data[n:], nil
}
