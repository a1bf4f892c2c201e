package archive

import (
	"bufio"
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// ErrDamaged means that a change file is damaged.
var ErrDamaged = errors.New("damaged archive")

// format is the version of the file format.
const format = 1

// Header is the first line of a change file.
type Header struct {
	Format  int    `json:"doozer_changes"`
	Cluster string `json:"cluster"` // cluster id in hex
	Epoch   uint64 `json:"epoch"`
	// From is the first rev whose changes are in the file.
	From int64 `json:"from"`
	// Begun is the file's creation time by the archiver's clock.
	Begun time.Time `json:"begun"`

	after fingerprint // the last change before From
}

// headerLine is a Header as it is stored.
type headerLine struct {
	Header
	After fingerprint `json:"after,omitzero"`
}

// encode returns the header line. Its last member is the xxhash of everything
// before it.
func (h Header) encode() ([]byte, error) {
	h.Format = format
	return encodeLine(headerLine{h, h.after})
}

// encodeLine returns a line with the members of v and their xxhash.
func encodeLine(v any) ([]byte, error) {
	line, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	line = line[:len(line)-1] // without the closing brace
	return fmt.Appendf(line, "%s%s", sumMember, endOf(line)), nil
}

// sumMember is the start of the last member. Older files don't have it.
const sumMember = `,"sum":"`

func endOf(line []byte) string { return fmt.Sprintf("%016x\"}\n", xxhash.Sum64(line)) }

// validSum reports whether the line's checksum is correct or missing.
func validSum(line []byte) bool {
	body, end, ok := bytes.Cut(line, []byte(sumMember))
	return !ok || string(end) == endOf(body)
}

// blockHead is the length of a block without its payload.
const blockHead = 4 + 8 + 8 + 8

// block is the decoded start of a block.
type block struct {
	at   int64 // offset in the file
	size int64 // length of the payload
	sum  uint64
	rev  int64
	time int64
}

func (b *block) end() int64 { return b.at + blockHead + b.size }

// writer appends blocks to a change file.
type writer struct {
	f        *os.File
	size     int64
	hasBlock bool // the file has a complete block
	packed   bytes.Buffer
	z        *flate.Writer
}

func newWriter(path string, h Header) (*writer, error) {
	line, err := h.encode()
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	w := &writer{f: f, size: int64(len(line))}
	w.z, _ = flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	if err = lock(f); err == nil {
		_, err = f.Write(line)
	}
	if err == nil {
		err = wholefile.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return nil, errors.Join(err, w.close())
	}
	return w, nil
}

// append writes and syncs the changes up to rev. The writer can't be used after an
// error.
func (w *writer) append(rev int64, events []*doozerpb.Event) error {
	payload, err := proto.Marshal(&doozerpb.WatchResponse{Rev: rev, Events: events})
	if err != nil {
		return err
	}
	w.packed.Reset()
	w.packed.Write(make([]byte, blockHead))
	w.z.Reset(&w.packed)
	if _, err = w.z.Write(payload); err == nil {
		err = w.z.Close()
	}
	if err != nil {
		return err
	}
	b := w.packed.Bytes()
	binary.BigEndian.PutUint32(b, uint32(len(b)-blockHead))
	binary.BigEndian.PutUint64(b[12:], uint64(rev))
	binary.BigEndian.PutUint64(b[20:], uint64(events[len(events)-1].GetTime()))
	binary.BigEndian.PutUint64(b[4:], xxhash.Sum64(b[12:]))
	if _, err = w.f.Write(b); err != nil {
		_ = w.f.Truncate(w.size) // otherwise part of the block remains, which readers would report as damage
		return err
	}
	w.size += int64(len(b))
	if err := w.f.Sync(); err != nil {
		return err
	}
	w.hasBlock = true
	return w.checkExists()
}

// checkExists returns an error if the file was deleted or replaced, since
// everything written to it would be lost.
func (w *writer) checkExists() error {
	mine, err := w.f.Stat()
	if err != nil {
		return err
	}
	if now, err := os.Stat(w.f.Name()); err != nil || !os.SameFile(mine, now) {
		return fmt.Errorf("%s was deleted while the archiver was writing it", w.f.Name())
	}
	return nil
}

// lock marks a file as being written until it is closed. It fails if another
// archiver has locked the file. On a file system without locks, lock succeeds, and
// checkExists detects if another archiver deletes the file.
func lock(f *os.File) error {
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == unix.EWOULDBLOCK {
		return fmt.Errorf("%s is in use by another archiver", f.Name())
	}
	return nil
}

// close closes the file, and deletes it if it has no complete block. Otherwise a
// full disk would lead to many empty files.
func (w *writer) close() error {
	if w.hasBlock || w.checkExists() != nil {
		return w.f.Close()
	}
	return errors.Join(os.Remove(w.f.Name()), w.f.Close())
}

// errHeaderIncomplete means that the header line is incomplete. The archiver is still writing
// it, or was killed.
var errHeaderIncomplete = errors.New("its first line has no end")

// readHeader reads the header line and returns the offset of the first block.
func readHeader(f *os.File) (h Header, at int64, err error) {
	line, err := bufio.NewReader(io.NewSectionReader(f, 0, 1<<16)).ReadBytes('\n')
	if _, rest, _ := bytes.Cut(line, []byte(`"}`)); err == io.EOF && len(rest) == 0 {
		return h, 0, errHeaderIncomplete
	}
	if err == nil || err == io.EOF {
		var stored headerLine
		err = json.Unmarshal(line, &stored)
		h = stored.Header
		h.after = stored.After
		if err != nil || h.Format == 0 || h.From < 1 || !validSum(line) {
			return h, 0, fmt.Errorf("%w: the first line is not a valid header", ErrDamaged)
		}
	}
	if h.Format > format {
		return h, 0, fmt.Errorf("it has format %d, this version supports up to %d: use a newer doozer", h.Format, format)
	}
	return h, int64(len(line)), err
}

// readBlock reads the start of the block at an offset. ok is false if there is no
// complete block.
func readBlock(f *os.File, at, size int64) (b block, ok bool, err error) {
	var head [blockHead]byte
	if at+blockHead > size {
		return block{at: at}, false, nil
	}
	if _, err := f.ReadAt(head[:], at); err != nil {
		return b, false, err
	}
	b = block{
		at: at, size: int64(binary.BigEndian.Uint32(head[:])), sum: binary.BigEndian.Uint64(head[4:]),
		rev: int64(binary.BigEndian.Uint64(head[12:])), time: int64(binary.BigEndian.Uint64(head[20:])),
	}
	return b, b.size > 0 && b.size <= maxPayload && b.end() <= size, nil
}

// isCut reports whether b, which readBlock has found incomplete, is the beginning of a block.
// Otherwise its length is damaged: the payload is invalid, or ends within the file.
func isCut(f *os.File, b block, size int64) bool {
	start := b.at + blockHead
	if start > size {
		return true
	}
	if b.size == 0 || b.size > maxPayload {
		return false
	}
	_, err := io.Copy(io.Discard, flate.NewReader(io.NewSectionReader(f, start, size-start)))
	return errors.Is(err, io.ErrUnexpectedEOF)
}

// payload reads a block's payload and verifies the checksum of the whole block.
func (b *block) payload(f *os.File) ([]byte, error) {
	raw := make([]byte, blockHead+b.size)
	if _, err := f.ReadAt(raw, b.at); err != nil {
		return nil, err
	}
	if xxhash.Sum64(raw[12:]) != b.sum {
		return nil, fmt.Errorf("%w: the block at offset %d has a wrong checksum", ErrDamaged, b.at)
	}
	return raw[blockHead:], nil
}

// lastChange verifies a block, and returns its last change.
func (b *block) lastChange(f *os.File, epoch uint64) (fingerprint, error) {
	payload, err := b.payload(f)
	if err != nil {
		return fingerprint{}, err
	}
	events, err := eventsOf(payload)
	return lastOf(events, epoch), err
}

// eventsOf decodes the changes in a block's payload.
func eventsOf(packed []byte) ([]*doozerpb.Event, error) {
	payload, err := io.ReadAll(flate.NewReader(bytes.NewReader(packed)))
	var m doozerpb.WatchResponse
	if err == nil {
		err = proto.Unmarshal(payload, &m)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrDamaged, err)
	}
	return m.GetEvents(), nil
}
