// Package spool provides pipes that use a file as their buffer, so that the writer never waits
// for the reader.
//
// A spool shares its disk with a node's log, and yields to it:
//
//   - It uses only spare room, and fails if the node comes to need that room.
//   - It writes and frees its file in small steps, because a sync of the log may wait for each.
//   - Its file has no name, and is encrypted with a key that is only in memory. So it leaves no
//     data on the disk that "doozer forget" would have to remove.
package spool

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// ErrNoRoom means that the disk has too little spare room for a Pipe, or refuses its data.
var ErrNoRoom = errors.New("the disk has too little free space")

// Dir makes pipes in a directory. It is safe for concurrent use. A nil Dir has no room.
type Dir struct {
	// Path names the directory.
	Path string
	// Spare returns the free bytes that the node doesn't need. It is negative if some are missing.
	Spare func() int64

	mu    sync.Mutex // acquired before Pipe.mu
	pipes []*Pipe    // those that are open, oldest first
}

// Pipe returns a pipe for size bytes. The caller must close it.
func (d *Dir) Pipe(size int64) (*Pipe, error) {
	if d == nil {
		return nil, ErrNoRoom
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unpromised() < size {
		return nil, ErrNoRoom
	}
	f, err := createUnnamed(d.Path)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	p := &Pipe{dir: d, file: f, size: size, out: wholefile.PacedWriter{File: f}}
	p.changed.L = &p.mu
	p.encrypt, p.decrypt = newCiphers()
	d.pipes = append(d.pipes, p)
	return p, nil
}

// Room returns the size of the largest pipe that d could make now.
func (d *Dir) Room() int64 {
	if d == nil {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unpromised()
}

// unpromised returns the spare bytes that remain when all pipes are full. The caller holds mu.
func (d *Dir) unpromised() int64 {
	var promised int64
	for _, p := range d.pipes {
		promised += p.unwritten()
	}
	return d.Spare() - promised
}

// Yield closes all pipes if the node needs their room. They fail with ErrNoRoom.
func (d *Dir) Yield() {
	d.mu.Lock()
	var pipes []*Pipe
	if len(d.pipes) > 0 && d.Spare() < 0 {
		pipes = slices.Clone(d.pipes)
	}
	d.mu.Unlock()
	for _, p := range pipes {
		_ = p.close(ErrNoRoom) // the data is no longer needed
	}
}

// createUnnamed returns an empty file without a name. A crash may leave the name, until the next call.
func createUnnamed(dir string) (*os.File, error) {
	path := filepath.Join(dir, "spool")
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// newCiphers returns two equal streams with a random key.
func newCiphers() (a, b cipher.Stream) {
	var key, iv [aes.BlockSize]byte
	_, _ = rand.Read(key[:])          // never fails
	block, _ := aes.NewCipher(key[:]) // the size is valid
	return cipher.NewCTR(block, iv[:]), cipher.NewCTR(block, iv[:])
}

// Pipe is like both ends of an io.Pipe. It has one writer and one reader.
type Pipe struct {
	dir  *Dir
	file *os.File
	size int64

	// Owned by the writer.
	encrypt cipher.Stream
	buf     []byte
	out     wholefile.PacedWriter

	// Owned by the reader.
	decrypt cipher.Stream
	read    int64

	mu      sync.Mutex
	changed sync.Cond
	written int64
	ended   bool  // the writer has written everything
	err     error // why the pipe has failed, or was closed
}

// Write implements io.Writer.
func (p *Pipe) Write(b []byte) (int, error) {
	p.buf = slices.Grow(p.buf[:0], len(b))[:len(b)]
	p.encrypt.XORKeyStream(p.buf, b)
	n, err := p.out.Write(p.buf)
	if err != nil {
		_ = p.close(fmt.Errorf("%w: %w", ErrNoRoom, err)) // the data is no longer needed
	}
	p.dir.Yield()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.written += int64(n)
	p.changed.Signal()
	return n, p.err
}

// CloseWithError ends the writing. If err is nil, the reader gets all data and then io.EOF.
// Otherwise, both Read and Write fail with err at once. Only the first call counts. It always
// returns nil, and may be called concurrently with Write.
func (p *Pipe) CloseWithError(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.ended = true
		p.err = cmp.Or(p.err, err)
		p.changed.Signal()
	}
	return nil
}

// Read implements io.Reader.
func (p *Pipe) Read(b []byte) (int, error) {
	unread, err := p.awaitData()
	if err != nil {
		return 0, err
	}
	b = b[:min(int64(len(b)), unread)]
	if _, err := p.file.ReadAt(b, p.read); err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		return 0, cmp.Or(p.err, fmt.Errorf("read a spool: %v", err)) // not wrapped, since io.EOF is no regular end
	}
	p.decrypt.XORKeyStream(b, b)
	p.read += int64(len(b))
	return len(b), nil
}

// awaitData waits for data, and returns the number of unread bytes.
func (p *Pipe) awaitData() (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		switch {
		case p.err != nil:
			return 0, p.err
		case p.read < p.written:
			return p.written - p.read, nil
		case p.ended:
			return 0, io.EOF
		}
		p.changed.Wait()
	}
}

// unwritten returns the bytes that p will still take from the disk.
func (p *Pipe) unwritten() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.size - p.written
}

// Close frees the file. It may be called concurrently with the other methods.
func (p *Pipe) Close() error { return p.close(io.ErrClosedPipe) }

// close frees the file. Read and Write then fail with reason, unless they have failed before.
func (p *Pipe) close(reason error) error {
	p.mu.Lock()
	p.err = cmp.Or(p.err, reason)
	size := p.written
	p.changed.Signal()
	p.mu.Unlock()

	d := p.dir
	d.mu.Lock()
	i := slices.Index(d.pipes, p)
	if i >= 0 {
		d.pipes = slices.Delete(d.pipes, i, i+1)
	}
	d.mu.Unlock()
	if i < 0 {
		return nil
	}
	for size > wholefile.PaceBytes {
		size -= wholefile.PaceBytes
		_ = p.file.Truncate(size) // Close frees the rest in any case
	}
	return p.file.Close()
}
