package spool

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"testing/iotest"
	"testing/synctest"
)

// newDir returns a Dir on a disk with *room bytes, of which its pipes use some.
func newDir(t *testing.T, room *int64) *Dir {
	d := &Dir{Path: t.TempDir()}
	d.Spare = func() int64 {
		spare := *room
		for _, p := range d.pipes { // the caller holds d.mu
			spare -= p.size - p.unwritten()
		}
		return spare
	}
	return d
}

func newPipe(t *testing.T, d *Dir, size int64) *Pipe {
	t.Helper()
	p, err := d.Pipe(size)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func write(t *testing.T, p *Pipe, data []byte) {
	t.Helper()
	if _, err := p.Write(data); err != nil {
		t.Error(err)
	}
}

func TestReaderFollowsWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipe(t, newDir(t, new(int64(100))), 100)
		go func() {
			for _, part := range []string{"one", "", "two"} {
				synctest.Wait()
				write(t, p, []byte(part))
			}
			synctest.Wait()
			_ = p.CloseWithError(nil)
			_ = p.CloseWithError(errors.New("too late"))
		}()
		if got, err := io.ReadAll(iotest.OneByteReader(p)); string(got) != "onetwo" || err != nil {
			t.Errorf("read %q, %v", got, err)
		}
	})
}

func TestErrorEndsBothSides(t *testing.T) {
	p := newPipe(t, newDir(t, new(int64(100))), 100)
	write(t, p, []byte("unread"))
	want := errors.New("aborted")
	_ = p.CloseWithError(want)
	if _, err := p.Read(make([]byte, 1)); err != want {
		t.Errorf("Read: %v", err)
	}
	if _, err := p.Write([]byte("more")); err != want {
		t.Errorf("Write: %v", err)
	}
}

func TestDiskHasNoNameAndNoPlaintext(t *testing.T) {
	d := newDir(t, new(int64(100)))
	p := newPipe(t, d, 100)
	secret := []byte("a password that is forgotten later")
	write(t, p, secret)
	stored := make([]byte, len(secret))
	if _, err := p.file.ReadAt(stored, 0); err != nil || bytes.Contains(stored, []byte("password")) {
		t.Errorf("the file has %q: %v", stored, err)
	}
	if names, err := os.ReadDir(d.Path); err != nil || len(names) > 0 {
		t.Errorf("the directory has %v: %v", names, err)
	}
}

func TestPipesShareTheRoom(t *testing.T) {
	d := newDir(t, new(int64(100)))
	first := newPipe(t, d, 60)
	for range 3 { // written bytes count like promised ones
		if _, err := d.Pipe(41); !errors.Is(err, ErrNoRoom) {
			t.Fatalf("a pipe that doesn't fit: %v", err)
		}
		write(t, first, make([]byte, 20))
	}
	newPipe(t, d, 40)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	newPipe(t, d, 60)
}

func TestNilDirHasNoRoom(t *testing.T) {
	var d *Dir
	if _, err := d.Pipe(1); !errors.Is(err, ErrNoRoom) || d.Room() != 0 {
		t.Errorf("room for %d bytes: %v", d.Room(), err)
	}
}

func TestCloseTwice(t *testing.T) {
	p := newPipe(t, newDir(t, new(int64(100))), 60)
	if err := errors.Join(p.Close(), p.Close()); err != nil {
		t.Error(err)
	}
}

func TestPipesYield(t *testing.T) {
	room := int64(100)
	d := newDir(t, &room)
	stalled := newPipe(t, d, 10)
	write(t, stalled, make([]byte, 10))
	_ = stalled.CloseWithError(nil)
	growing := newPipe(t, d, 10)
	d.Yield()
	if _, err := stalled.Read(make([]byte, 1)); err != nil {
		t.Errorf("with enough room: %v", err)
	}

	room = 0 // another program has filled the disk
	if _, err := growing.Write(make([]byte, 10)); !errors.Is(err, ErrNoRoom) {
		t.Errorf("Write: %v", err)
	}
	if _, err := stalled.Read(make([]byte, 1)); !errors.Is(err, ErrNoRoom) {
		t.Errorf("Read: %v", err)
	}
	if _, err := stalled.file.Stat(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("the file is still open: %v", err)
	}
}

func TestFailedWriteMeansNoRoom(t *testing.T) {
	p := newPipe(t, newDir(t, new(int64(100))), 100)
	if err := p.file.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Write([]byte("x")); !errors.Is(err, ErrNoRoom) {
		t.Error(err)
	}
}
