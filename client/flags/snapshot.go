package flags

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/doozer-store/doozer/internal/sys/cachefile"
)

// snapshot is the content of the local copy.
type snapshot struct {
	cachefile.Header
	V     int                     `json:"v"`
	Rev   int64                   `json:"rev"`
	Flags map[string]snapshotText `json:"flags"`
}

type snapshotText struct {
	Text []byte `json:"text"` // may not be valid UTF-8
	Rev  int64  `json:"rev"`
}

const snapshotVersion = 1

// loadSnapshot uses the local copy if no values are known yet. It reports whether
// values are known afterwards.
func (f *Flags) loadSnapshot() bool {
	var s snapshot
	err := f.cache.Read(&s)
	if err == nil && s.V != snapshotVersion {
		err = fmt.Errorf("%s has version %d, but this program supports version %d", f.cfg.Snapshot, s.V, snapshotVersion)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.known:
	case err == nil:
		texts := make(map[string]storedText)
		for name, t := range s.Flags {
			texts[name] = storedText{string(t.Text), t.Rev}
		}
		f.apply(s.Rev, texts)
	case !errors.Is(err, fs.ErrNotExist):
		f.cfg.Logger.Warn("can't use the local copy of the flags", "reason", err)
	}
	return f.known
}

// saveSnapshot writes the local copy. If that fails, it only logs the error.
func (f *Flags) saveSnapshot(rev int64, texts map[string]storedText) {
	s := snapshot{cachefile.Header{Saved: time.Now()}, snapshotVersion, rev, make(map[string]snapshotText)}
	for name, t := range texts {
		s.Flags[name] = snapshotText{[]byte(t.text), t.rev}
	}
	if err := f.cache.Write(&s); err != nil {
		f.cfg.Logger.Warn("can't write the local copy of the flags", "reason", err)
	}
}
