package flags

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/doozer-store/doozer/client/internal/recipe"
	"github.com/doozer-store/doozer/client/internal/saved"
)

// maxSnapshot is the maximum size of a local copy. It is enough for thousands of
// flags.
const maxSnapshot = 16 << 20

// snapshot is the content of the local copy.
type snapshot struct {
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
	c, err := f.readSnapshot()
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.known:
		return true
	case err == nil:
		texts := make(map[string]text)
		for name, t := range c.Flags {
			texts[name] = text{string(t.Text), t.Rev}
		}
		f.apply(c.Rev, texts)
		return true
	case !errors.Is(err, os.ErrNotExist):
		f.cfg.Logger.Warn("can't use the local copy of the flags", "reason", err)
	}
	return false
}

func (f *Flags) readSnapshot() (c snapshot, err error) {
	if f.cfg.Snapshot == "" {
		return c, os.ErrNotExist
	}
	body, err := saved.Read(f.cfg.Snapshot, maxSnapshot)
	if err != nil {
		return c, err
	}
	if err := json.Unmarshal(body, &c); err != nil {
		return c, fmt.Errorf("%s: %w", f.cfg.Snapshot, err)
	}
	if c.V != snapshotVersion {
		return c, fmt.Errorf("%s has version %d, but this program supports version %d", f.cfg.Snapshot, c.V, snapshotVersion)
	}
	return c, nil
}

// saveSnapshot writes the local copy. If that fails, it only logs the error.
func (f *Flags) saveSnapshot() {
	if f.cfg.Snapshot == "" {
		return
	}
	c := snapshot{V: snapshotVersion, Flags: make(map[string]snapshotText)}
	f.mu.Lock()
	c.Rev = f.rev
	for name, t := range f.texts {
		c.Flags[name] = snapshotText{[]byte(t.text), t.rev}
	}
	f.mu.Unlock()
	if err := saved.Write(f.cfg.Snapshot, recipe.JSON(c)); err != nil {
		f.cfg.Logger.Warn("can't write the local copy of the flags", "reason", err)
	}
}
