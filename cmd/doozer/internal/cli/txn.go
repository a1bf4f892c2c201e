package cli

import (
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/client"
)

// dirChangedError is a failed condition on a directory. It matches client.ErrRevMismatch.
type dirChangedError struct{ cond client.Cond }

func (e dirChangedError) Error() string {
	return fmt.Sprintf("the condition on %s failed: a file below it has changed, appeared or disappeared since rev %d, "+
		"or that rev is not in its history; nothing was changed", e.cond.Path, e.cond.Rev)
}

func (e dirChangedError) Is(target error) bool { return target == client.ErrRevMismatch }

// ExplainTxn returns err, the result of t. If a condition on a directory failed, the error
// names the directory and the rev.
func ExplainTxn(t client.Txn, err error) error {
	m, ok := errors.AsType[*client.RevMismatchError](err)
	if ok && m.Index < len(t.If) && t.If[m.Index].Kind == client.CondDirUnchanged {
		return dirChangedError{t.If[m.Index]}
	}
	return err
}
