package recipe

import (
	"context"
	"errors"
	"path"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/random"
)

// Writer is the part of session.Store that IdentityChanged uses.
type Writer interface {
	Txn(ctx context.Context, t client.Txn) (int64, error)
}

// IdentityChanged reports whether the caller may create sessions, but may no longer use its own, whose
// file is at the path session. That happens when the key file gets another identity. A key that has
// only lost its rights may get them back, and then still has its session.
func IdentityChanged(ctx context.Context, st Writer, session string) bool {
	unused := path.Join(path.Dir(session), random.Hex(16))
	isDenied := func() bool { return errors.Is(checkCreation(ctx, st, session), client.ErrDenied) }
	// The last request rules out that the rights have returned after the first.
	return isDenied() && errors.Is(checkCreation(ctx, st, unused), client.ErrRevMismatch) && isDenied()
}

// checkCreation returns ErrRevMismatch if the access rules permit the creation of a file. It writes
// nothing, because its conditions contradict each other.
func checkCreation(ctx context.Context, st Writer, file string) error {
	_, err := st.Txn(ctx, client.Txn{
		If: []client.Cond{client.Missing(file), client.Unchanged(file, 1)},
		Do: []client.Op{client.SetOp(file, nil)},
	})
	return err
}
