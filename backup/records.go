package backup

import (
	"fmt"
	"io"

	"github.com/doozer-store/doozer/internal/format/records"
	"github.com/doozer-store/doozer/store"
)

// recordChecker is an io.WriteCloser that checks the SHA-256 of a state, and its records against
// their hashes. The SHA-256 alone doesn't show damage on the disk of the node.
// A goroutine reads the records until Close.
type recordChecker struct {
	*io.PipeWriter
	done chan struct{}
	err  error // set before done is closed
}

func newRecordChecker() *recordChecker {
	r, w := io.Pipe()
	c := &recordChecker{PipeWriter: w, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		if err := checkRecords(r); err != nil {
			c.err = fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		_ = r.CloseWithError(c.err) // always returns nil
	}()
	return c
}

// Close returns nil if a complete and undamaged state was written. It may be called twice.
func (c *recordChecker) Close() error {
	_ = c.PipeWriter.Close() // always returns nil
	<-c.done
	return c.err
}

// checkRecords reads a state. It accepts the records of a newer version, whose hashes it
// does not know.
func checkRecords(r io.Reader) error {
	in, err := records.NewReader(r)
	if err != nil {
		return err
	}
	var c store.Checker
	var damage error
	newer := false
	err = records.Each(in.Next, func(k, v []byte) error {
		newer = newer || store.HasNewerFormat(k, v)
		if damage == nil {
			damage = c.Add(k, v)
		}
		return nil
	})
	switch {
	case err != nil, newer:
		return err
	case damage != nil:
		return damage
	case c.MayNeedSalvage(): // all nodes have these records, and a restore repairs them
		return nil
	}
	return c.Finish()
}
