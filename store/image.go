package store

import "slices"

// Image contains all records of a store at one point of the log. Like a Capture, it shares
// the events with the store, and reading it needs no lock.
type Image struct {
	leading  [][2][]byte // keys and values
	versions []*Event
	history  []change
}

// Image returns the current records. It visits all files, and needs 8 bytes for each
// version and 32 more for each change in the history.
func (s *Store) Image() *Image {
	im := &Image{history: slices.Clone(s.history.since(0))}
	_ = s.leadingRecords(func(key, value []byte) error { // fails only if this function does
		im.leading = append(im.leading, [2][]byte{key, value})
		return nil
	})
	im.versions = slices.AppendSeq(make([]*Event, 0, s.versions), s.recordedVersions)
	return im
}

// Records is like Store.Records at the time of the Image.
func (im *Image) Records(put func(key, value []byte) error) error {
	for _, r := range im.leading {
		if err := put(r[0], r[1]); err != nil {
			return err
		}
	}
	return versionRecords(slices.Values(im.versions), im.history, put)
}
