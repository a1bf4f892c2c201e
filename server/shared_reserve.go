package server

import (
	"math"

	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/store"
)

// maxReserveValue is the size of the largest value that may use the reserve of a full store.
// Larger ones would use it up with a few writes.
const maxReserveValue = 4 << 10

// mayUseReserve reports whether cmd may exceed the limit of a full store; see
// store.Command.UseReserve. It may if it writes only what client programs need to hold locks and
// elect their own leaders.
func mayUseReserve(cmd *store.Command) bool {
	writes := false
	for _, op := range cmd.Ops {
		if op.Del {
			continue
		}
		if len(op.Value) > maxReserveValue || !isCoordinationFile(op, cmd.Message) {
			return false
		}
		writes = true
	}
	return writes
}

// isCoordinationFile reports whether op writes a file with which running programs coordinate, such
// as a session or a lock.
func isCoordinationFile(op store.Op, message string) bool {
	switch livestate.KindOf(op.Path, op.Value) {
	case livestate.Sessions, livestate.Locks, livestate.Services, livestate.Runs, livestate.EtcdLeases:
		return true
	}
	return livestate.IsLeasedKey(op.Path, message, math.MaxInt64)
}
