package ring

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/doozer-store/doozer/client/internal/saved"
)

// savedRing is the local copy of a ring. It is stored as JSON in a file of package
// saved. Since it is only a cache, a damaged copy is treated as missing.
type savedRing struct {
	Name    string            `json:"name"`
	Cluster []byte            `json:"cluster"`
	Epoch   int64             `json:"epoch"`
	Saved   time.Time         `json:"saved"`
	File    []byte            `json:"file"`
	Texts   map[string]string `json:"texts"`
}

// readSaved reads a local copy.
func readSaved(path string) (*savedRing, error) {
	body, err := saved.Read(path, maxSaved)
	if err != nil {
		return nil, err
	}
	var s savedRing
	if json.Unmarshal(body, &s) != nil {
		return nil, fmt.Errorf("%w: %s", saved.ErrDamaged, path)
	}
	return &s, nil
}

// writeSaved replaces a local copy.
func writeSaved(path string, s *savedRing) error {
	body, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return saved.Write(path, body)
}

// loadSaved uses the local copy if it is valid and belongs to this ring and
// cluster.
func (l *Live) loadSaved() {
	if l.cfg.Snapshot == "" {
		return
	}
	s, err := readSaved(l.cfg.Snapshot)
	if err == nil {
		err = l.use(s)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		l.cfg.Logger.Warn("can't use the local copy of the ring", "ring", l.name, "reason", err)
	}
}

// use makes the saved ring the current one.
func (l *Live) use(copied *savedRing) error {
	if copied.Name != l.name {
		return fmt.Errorf("it belongs to ring %q", copied.Name)
	}
	if id := l.c.ClusterID(); id != nil && !bytes.Equal(id, copied.Cluster) {
		return fmt.Errorf("it belongs to another cluster, %x", copied.Cluster)
	}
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
	if l.cfg.Snapshot == "" {
		return
	}
	s := &l.state
	err := writeSaved(l.cfg.Snapshot, &savedRing{
		Name: l.name, Cluster: l.c.ClusterID(), Epoch: s.ring.Epoch(), Saved: time.Now(), File: s.data, Texts: s.texts,
	})
	if err != nil {
		l.cfg.Logger.Warn("can't write the local copy of the ring", "ring", l.name, "reason", err)
	}
	l.mu.Lock()
	l.status.SaveErr = err
	l.mu.Unlock()
}
