package state

import (
	"context"
	"io"

	"github.com/doozer-store/doozer/consensus/checkpoint"
)

// OpenImage always returns nil, which means that the caller should make a checkpoint.
//
// Deprecated: Use OpenBackup.
func (m *Machine) OpenImage(memory int64) io.ReadCloser { return nil }

// Redacted is a snapshot without some files.
//
// Deprecated: Use Backup.
type Redacted struct{ *stream }

// stream has the methods that Redacted has released.
type stream struct {
	backup  *Backup
	meta    checkpoint.Meta
	records recordSource
}

// OpenRedacted returns the last durable checkpoint without the files for which omit
// returns true, and without their history.
//
// Deprecated: Use OpenBackup.
func (m *Machine) OpenRedacted(omit func(path string) bool) (*Redacted, error) {
	meta := m.db.Meta()
	st, err := redact(m.db.Load, meta.Index, omit)
	if err != nil {
		return nil, err
	}
	in, out := io.Pipe()
	b := &Backup{m: m, abort: func(error) {}, in: in}
	b.write(context.Background(), out, meta, st.Records)
	return &Redacted{&stream{b, meta, st.Records}}, nil
}

// Measure returns the length of the stream, and calls visit with each record.
func (r *Redacted) Measure(visit func(k, v []byte)) (int64, error) {
	return checkpoint.Length(r.meta, r.records, visit)
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) { return s.backup.Read(p) }

// Close implements io.Closer.
func (s *stream) Close() error { return s.backup.Close() }
