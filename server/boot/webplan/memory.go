package webplan

import (
	"errors"
	"sync"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
)

// The memory of a plan, in bytes, besides the files that it holds.
const (
	// clientBytes is for both ends of the pipe, their buffers, and the encoding of one step.
	clientBytes = 4 << 20
	// stepBytes is for the condition, the operation and the description of one change.
	stepBytes = 256
)

// errTooLarge means that a plan needs more memory than one request may have.
var errTooLarge = errors.New("the plan is too large")

// overloadedError means that other requests use the memory at present.
type overloadedError struct{ refusal *doozerpb.Error }

func (e *overloadedError) Error() string { return e.refusal.Message }

// planMemory counts a plan in the caller's quota. It is safe for concurrent use.
type planMemory struct {
	mu    sync.Mutex // guards the fields below
	hold  quota.RequestHold
	bytes int
	err   error // of the first refusal; a plan can't go on after it
}

func (m *planMemory) reserve(bytes int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return m.err
	}
	m.bytes += bytes
	if m.bytes > m.hold.Max() {
		m.err = errTooLarge
	} else if refusal := m.hold.Resize(m.bytes); refusal != nil {
		m.err = &overloadedError{refusal}
	}
	return m.err
}

func (m *planMemory) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hold.Release()
}
