package faultfs

import "errors"

// ErrPowerCut is returned by all operations after a power cut.
var ErrPowerCut = errors.New("faultfs: power is cut")

// OpKind is the kind of an operation.
type OpKind uint8

// Kinds of operations that a fault function sees.
const (
	OpMkdir OpKind = iota
	OpCreate
	OpOpen
	OpRemove
	OpRename
	OpReadDir
	OpSyncDir
	OpRead
	OpWrite
	OpAllocate
	OpSync
	OpSize
)

// String returns the kind's name.
func (k OpKind) String() string {
	names := [...]string{"mkdir", "create", "open", "remove", "rename", "readdir", "syncdir",
		"read", "write", "allocate", "sync", "size"}
	if int(k) < len(names) {
		return names[k]
	}
	return "unknown"
}

// Changes reports whether the operation changes the file system.
func (k OpKind) Changes() bool {
	switch k {
	case OpOpen, OpReadDir, OpRead, OpSize:
		return false
	}
	return true
}

// Op is an operation that is about to run.
type Op struct {
	Kind OpKind
	Name string // path under which the file was opened
	Off  int64
	Len  int
	N    int // number of earlier operations of all kinds
}

// SetFault sets a function that is called before each operation. If fn returns an
// error, the operation fails with that error. fn may call CrashClone. A nil fn
// disables faults.
func (m *MemFS) SetFault(fn func(Op) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = fn
}

// CutAfter returns a fault function that simulates a power cut. After n successful
// changes it fails the next one, and then all operations, with ErrPowerCut. It is not
// safe for concurrent use.
func CutAfter(n int) func(Op) error {
	return func(op Op) error {
		if n <= 0 && (op.Kind.Changes() || n < 0) {
			n = -1
			return ErrPowerCut
		}
		if op.Kind.Changes() {
			n--
		}
		return nil
	}
}

// FailNth returns a fault function that fails the nth operation of a kind with err,
// counted from 1. All others succeed. It is not safe for concurrent use.
func FailNth(kind OpKind, n int, err error) func(Op) error {
	return func(op Op) error {
		if op.Kind == kind {
			n--
			if n == 0 {
				return err
			}
		}
		return nil
	}
}

// checkFault numbers an operation and returns the error of the fault function.
func (m *MemFS) checkFault(op Op) error {
	m.mu.Lock()
	op.N = m.count
	m.count++
	fault := m.fault
	m.mu.Unlock()
	if fault == nil {
		return nil
	}
	return fault(op)
}
