package datadir

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// MetadataFiles are the small files of a running node. The node has their content in memory.
type MetadataFiles struct {
	Dir          string
	Identity     *Identity // must not change
	Roster       *Roster
	Incarnations *PeerIncarnations
	Runs         *RunTracker
	// WithRejoinInfo calls its argument with the last saved RejoinInfo, which may be nil. No other
	// one is saved meanwhile.
	WithRejoinInfo func(func(*RejoinInfo) error) error
}

// Scrub returns an error if a file on the disk differs from its content in memory.
func (f MetadataFiles) Scrub() error {
	return f.each(func(name string, content any) error { return compareJSON(f.Dir, name, content) })
}

// Repair writes the files again that Scrub rejects.
func (f MetadataFiles) Repair() error {
	return f.each(func(name string, content any) error {
		if compareJSON(f.Dir, name, content) == nil {
			return nil
		}
		return writeJSON(f.Dir, name, content)
	})
}

// each calls fn with each file, while its content can't change. It returns the first error.
func (f MetadataFiles) each(fn func(name string, content any) error) error {
	locked := func(mu *sync.Mutex, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		return do()
	}
	if err := fn(IdentityFile, f.Identity); err != nil {
		return err
	}
	if err := locked(&f.Roster.mu, func() error { return fn(rosterFile, f.Roster.known) }); err != nil {
		return err
	}
	if err := locked(&f.Runs.mu, func() error { return fn(pastFile, &f.Runs.records) }); err != nil {
		return err
	}
	err := f.WithRejoinInfo(func(info *RejoinInfo) error {
		if info == nil {
			return nil
		}
		return fn(spareFile, info)
	})
	if err != nil {
		return err
	}
	return locked(&f.Incarnations.mu, func() error {
		if len(f.Incarnations.known) == 0 { // an empty list is never saved
			return nil
		}
		return fn(peersFile, f.Incarnations.known)
	})
}

// compareJSON returns an error unless a file has what writeJSON would write.
func compareJSON(dir, name string, v any) error {
	want, err := encodeJSON(v)
	if err != nil {
		return err
	}
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	defer f.Close()
	wholefile.DropCache(f, 0, 0)
	have, err := io.ReadAll(io.LimitReader(f, int64(len(want))+1))
	unsummed := want[:len(want)-checksumLineSize] // a stored file may lack its checksum
	if err == nil && !bytes.Equal(have, want) && !bytes.Equal(have, unsummed) {
		return fmt.Errorf("%s is damaged: it differs from what the node wrote", f.Name())
	}
	return err
}
