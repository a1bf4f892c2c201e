package ring

import (
	"errors"
	"os"
	"time"

	"github.com/doozer-store/doozer/internal/sys/cachefile"
)

// savedRing is the local copy of a ring.
type savedRing struct {
	cachefile.Header
	Epoch int64             `json:"epoch"`
	File  []byte            `json:"file"`
	Texts map[string]string `json:"texts"`
}

// loadSaved uses the local copy if it is valid and belongs to this ring and store.
func (l *Live) loadSaved() {
	var s savedRing
	err := l.cache.Read(&s)
	if err == nil {
		err = l.use(&s)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		l.cfg.Logger.Warn("can't use the local copy of the ring", "ring", l.name, "reason", err)
	}
}

// use makes the saved ring the current one.
func (l *Live) use(copied *savedRing) error {
	f, err := Decode(copied.File)
	if err != nil {
		return err
	}
	r, err := build(f, copied.Epoch, nil)
	if err != nil {
		return err
	}
	s := &l.state
	s.ring = r
	s.data = copied.File
	s.fromStore = false
	l.setRefs()
	for path := range s.refs {
		if text, ok := copied.Texts[path]; ok {
			s.texts[path] = text
		}
	}
	l.mu.Lock()
	l.status.Saved = copied.Saved
	l.mu.Unlock()
	l.publish(true)
	return nil
}

// save writes the local copy of the current ring. If that fails, it only reports
// the error.
func (l *Live) save() {
	s := &l.state
	err := l.cache.Write(&savedRing{cachefile.Header{Saved: time.Now()}, s.ring.Epoch(), s.data, s.texts})
	if err != nil {
		l.cfg.Logger.Warn("can't write the local copy of the ring", "ring", l.name, "reason", err)
	}
	l.mu.Lock()
	l.status.SaveErr = err
	l.mu.Unlock()
}
