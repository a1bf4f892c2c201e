package stall

import (
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// disk ends each call when the test sends its result.
type disk struct {
	results chan error
	writes  []string
}

func newDisk() *disk { return &disk{results: make(chan error)} }

func (d *disk) write(data []byte) error {
	d.writes = append(d.writes, string(data))
	return <-d.results
}

func (d *disk) end(err error) {
	d.results <- err
	synctest.Wait()
}

func TestFileWritesNewestContents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		f := NewFile([]byte("a"), d.write)
		began := time.Now()
		for _, text := range []string{"a", "b", "c", "a"} {
			if err := f.Store([]byte(text)); err != nil {
				t.Errorf("Store(%q) on a slow disk: %v", text, err)
			}
		}
		if took := time.Since(began); took != writePatience {
			t.Errorf("the calls took %v, want %v", took, writePatience)
		}
		d.end(nil)
		if got := string(f.Stored()); got != "b" || !f.Pending() {
			t.Errorf("after the first write, the disk has %q, and Pending is %t", got, f.Pending())
		}
		go d.end(nil)
		f.Wait()
		if want := []string{"b", "a"}; !slices.Equal(d.writes, want) || string(f.Stored()) != "a" {
			t.Errorf("the writes are %q, want %q; the disk has %q", d.writes, want, f.Stored())
		}
	})
}

func TestFileStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		f := NewFile(nil, d.write)
		f.Store([]byte("a"))
		f.Store([]byte("b"))
		time.Sleep(Limit / 2)
		d.end(nil)
		time.Sleep(Limit - time.Second)
		if f.Stalled() || f.Err() != nil {
			t.Errorf("two slow writes count as a stall: %v", f.Err())
		}
		time.Sleep(time.Second)
		if err := f.Store([]byte("b")); !errors.Is(err, ErrStalled) || !f.Stalled() {
			t.Errorf("Store during a stall = %v, want %v", err, ErrStalled)
		}
		d.end(nil)
		if err := f.Store([]byte("b")); err != nil || len(d.writes) != 2 {
			t.Errorf("after a late success, Store = %v, and the writes are %q", err, d.writes)
		}
	})
}

// A write that fails may have changed the file, so even the old contents are written again.
func TestFileRepeatsAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		f := NewFile([]byte("a"), d.write)
		f.Store([]byte("b"))
		d.end(syscall.EIO)
		if err := f.Err(); err != syscall.EIO || string(f.Stored()) != "a" || f.Pending() {
			t.Errorf("after a failure, Err = %v, and the disk has %q", err, f.Stored())
		}
		go func() { d.results <- nil }()
		if err := f.Store([]byte("a")); err != nil || len(d.writes) != 2 {
			t.Errorf("Store = %v, and the writes are %q", err, d.writes)
		}
	})
}

func TestReaderKeepsLastResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Reader[int]
		values := make(chan int, 1)
		read := func() int { return <-values }
		check := func(want int, wantOK bool, wait time.Duration) {
			t.Helper()
			began := time.Now()
			if got, ok := r.Read(read); got != want || ok != wantOK || time.Since(began) != wait {
				t.Errorf("Read = %d, %t after %v; want %d, %t after %v", got, ok, time.Since(began), want, wantOK, wait)
			}
		}
		check(0, false, readPatience)
		values <- 1
		synctest.Wait()
		values <- 2
		check(2, true, 0)
		check(2, true, readPatience)
		check(2, true, 0)
		time.Sleep(Limit)
		if !r.Stalled() {
			t.Error("the stall is not reported")
		}
		values <- 3
	})
}

func TestWorkerGivesUpOnlyStalledCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Worker
		var urgent atomic.Bool
		takes := func(d time.Duration) func() error {
			return func() error {
				time.Sleep(d)
				return syscall.EIO
			}
		}
		if err := w.Do(takes(2*Limit), urgent.Load); err != syscall.EIO {
			t.Errorf("a stalled call with nothing else to do: %v", err)
		}
		urgent.Store(true)
		if err := w.Do(takes(Limit/2), urgent.Load); err != syscall.EIO {
			t.Errorf("a slow call: %v", err)
		}
		if err := w.Do(takes(2*Limit), urgent.Load); err != ErrStalled || !w.Stalled() {
			t.Errorf("a stalled call: %v", err)
		}
		if err := w.Do(takes(0), urgent.Load); err != ErrStalled {
			t.Errorf("a call behind a stalled one: %v", err)
		}
		urgent.Store(false)
		if err := w.Do(takes(0), urgent.Load); err != syscall.EIO {
			t.Errorf("a call after the stall: %v", err)
		}
	})
}
