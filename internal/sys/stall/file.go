package stall

import (
	"bytes"
	"sync"
)

// File is a small file that is replaced in the background. If its contents change during a
// write, the newest ones are written next. So the disk never returns to older contents.
type File struct {
	write func([]byte) error

	mu     sync.Mutex // guards the fields below
	wanted []byte
	stored []byte
	call   *call // the current write, or nil
	err    error // of the last write that has ended
}

// NewFile returns a file that has the contents stored. write replaces them durably.
func NewFile(stored []byte, write func([]byte) error) *File {
	return &File{write: write, wanted: stored, stored: stored}
}

// Store replaces the contents, and returns Err. It waits only for a fast disk. A write that
// has failed is repeated by the next call.
func (f *File) Store(data []byte) error {
	if c := f.want(data); c != nil {
		c.await(writePatience)
	}
	return f.Err()
}

// want sets the wanted contents. It returns the write that it has begun, or nil.
func (f *File) want(data []byte) *call {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wanted = data
	current := f.err == nil && bytes.Equal(data, f.stored)
	if current || f.call != nil {
		return nil
	}
	f.begin()
	return f.call
}

// begin starts to write the wanted contents. f.mu is held.
func (f *File) begin() {
	data := f.wanted
	f.call = start(func() { f.end(data, f.write(data)) })
}

// end takes the result of a write, and begins the next one if that is needed.
func (f *File) end(data []byte, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.call = nil
	f.err = err
	if err == nil {
		f.stored = data
	}
	if !bytes.Equal(data, f.wanted) {
		f.begin()
	}
}

// Stored returns the last contents that are known to have reached the disk.
func (f *File) Stored() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stored
}

// Err returns ErrStalled while a write stalls, and otherwise the error of the last write.
func (f *File) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.call.stalled() {
		return ErrStalled
	}
	return f.err
}

// Stalled reports whether the current write has taken longer than Limit.
func (f *File) Stalled() bool { return f.current().stalled() }

// Pending reports whether a write is in progress.
func (f *File) Pending() bool { return f.current() != nil }

// Wait waits until no write is in progress, however long that takes.
func (f *File) Wait() {
	for c := f.current(); c != nil; c = f.current() {
		<-c.done
	}
}

func (f *File) current() *call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.call
}
