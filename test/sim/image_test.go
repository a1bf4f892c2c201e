package sim

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"syscall"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// image is a durable checkpoint. It is immutable.
type image struct {
	meta    checkpoint.Meta
	records []record // sorted by key
}

type record struct{ key, value []byte }

// firstImage returns the initial state of a new cluster.
func firstImage(nodes int) *image {
	im := &image{meta: metaOf(nodes)}
	_ = store.New().Snapshot(func(k, v []byte) error {
		im.records = append(im.records, record{k, v})
		return nil
	})
	return im
}

// with returns a copy of the image with changes, which are sorted by key. A nil
// value deletes the record.
func (im *image) with(m checkpoint.Meta, changes []record) *image {
	out := &image{meta: m, records: make([]record, 0, len(im.records)+len(changes))}
	old := im.records
	for _, c := range changes {
		for len(old) > 0 && bytes.Compare(old[0].key, c.key) < 0 {
			out.records = append(out.records, old[0])
			old = old[1:]
		}
		if len(old) > 0 && bytes.Equal(old[0].key, c.key) {
			old = old[1:]
		}
		if c.value != nil {
			out.records = append(out.records, c)
		}
	}
	out.records = append(out.records, old...)
	return out
}

// database implements state.DB on a disk, for one process.
type database struct {
	d           *disk
	incarnation int
	staging     bool
}

var _ state.DB = (*database)(nil)

func (d *disk) openState() *database { return &database{d: d, incarnation: d.n.incarnation} }

// Meta implements state.DB.
func (s *database) Meta() checkpoint.Meta { return s.d.image.meta }

// Size implements state.DB.
func (s *database) Size() int64 { return int64(len(s.d.image.records)) }

// Load implements state.DB.
func (s *database) Load(fn func(k, v []byte) error) error {
	if s.d.badState != nil {
		return s.d.badState
	}
	for _, r := range s.d.image.records {
		if err := fn(r.key, r.value); err != nil {
			return err
		}
	}
	return nil
}

// replace makes im the durable image. After an error, the disk may have either
// image.
func (s *database) replace(im *image) error {
	d := s.d
	if d.cut {
		return faultfs.ErrPowerCut
	}
	if d.full {
		return d.inject(syscall.ENOSPC)
	}
	if d.cutAfter >= 0 {
		d.cutAfter--
		if d.cutAfter < 0 {
			if d.n.w.chance(0.5) {
				d.setImage(im)
			}
			return d.powerCut("a checkpoint")
		}
	}
	failed := countDown(&d.failState)
	if !failed || d.n.w.chance(0.5) {
		d.setImage(im)
	}
	if failed {
		return d.inject(syscall.EIO)
	}
	return nil
}

var errOrder = errors.New("sim: a checkpoint's records are out of order, or its index decreases")

// Commit implements state.DB.
func (s *database) Commit(m checkpoint.Meta, records func(put func(k, v []byte) error, del func(k []byte) error) error) error {
	var changes []record
	add := func(k, v []byte) error {
		if n := len(changes); n > 0 && bytes.Compare(changes[n-1].key, k) >= 0 {
			return errOrder
		}
		changes = append(changes, record{bytes.Clone(k), bytes.Clone(v)})
		return nil
	}
	put := func(k, v []byte) error {
		if v == nil {
			v = []byte{}
		}
		return add(k, v)
	}
	if err := records(put, func(k []byte) error { return add(k, nil) }); err != nil {
		return err
	}
	if m.Index < s.d.image.meta.Index {
		return errOrder
	}
	return s.replace(s.d.image.with(m, changes))
}

// Export implements state.DB.
func (s *database) Export() (state.Export, error) {
	im := s.d.image
	return &export{Reader: bytes.NewReader(im.stream()), meta: im.meta}, nil
}

type export struct {
	*bytes.Reader
	meta checkpoint.Meta
}

// Meta implements state.Export.
func (e *export) Meta() checkpoint.Meta { return e.meta }

// Close implements io.Closer.
func (e *export) Close() error { return nil }

// stream returns the image in the stream format of package checkpoint (see its
// export.go and meta.go).
func (im *image) stream() []byte {
	castagnoli := crc32.MakeTable(crc32.Castagnoli)
	meta := binary.BigEndian.AppendUint32(nil, checkpoint.Format)
	meta = binary.BigEndian.AppendUint64(meta, im.meta.Index)
	meta = binary.BigEndian.AppendUint64(meta, im.meta.Term)
	meta, _ = proto.MarshalOptions{Deterministic: true}.MarshalAppend(meta, im.meta.ConfState)
	meta = binary.BigEndian.AppendUint32(meta, crc32.Checksum(meta, castagnoli))
	b := append([]byte("DOOZERCK"), binary.BigEndian.AppendUint32(nil, uint32(len(meta)))...)
	b = append(b, meta...)
	for _, r := range im.records {
		b = binary.BigEndian.AppendUint32(b, uint32(len(r.key)))
		b = binary.BigEndian.AppendUint32(b, uint32(len(r.value)))
		b = append(append(b, r.key...), r.value...)
	}
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint64(b, uint64(len(im.records)))
	sum := sha256.Sum256(b)
	return append(b, sum[:]...)
}

// stage is an image under construction. The current image stays in place.
type stage struct {
	s  *database
	im *image
}

// Stage implements state.DB.
func (s *database) Stage(m checkpoint.Meta) (state.Stage, error) {
	if s.staging {
		return nil, checkpoint.ErrStaging
	}
	if s.d.full {
		return nil, syscall.ENOSPC // the process continues without it
	}
	s.staging = true
	return &stage{s, &image{meta: m}}, nil
}

// Meta implements state.Stage.
func (g *stage) Meta() checkpoint.Meta { return g.im.meta }

// Put implements state.Stage.
func (g *stage) Put(k, v []byte) error {
	g.im.records = append(g.im.records, record{slices.Clone(k), append([]byte{}, v...)})
	return nil
}

// Commit implements state.Stage.
func (g *stage) Commit() error { return nil }

// Load lets a Machine read the stage before it is installed.
func (g *stage) Load(fn func(k, v []byte) error) error {
	for _, r := range g.im.records {
		if err := fn(r.key, r.value); err != nil {
			return err
		}
	}
	return nil
}

// Abort implements state.Stage.
func (g *stage) Abort() error {
	g.s.staging = false
	return nil
}

// Install implements state.DB.
func (s *database) Install(g state.Stage) error {
	s.staging = false
	return s.replace(g.(*stage).im)
}

var _ io.Reader = (*export)(nil)
