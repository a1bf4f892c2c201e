// Package lock provides distributed locks. It has a mutex, a read-write lock and a
// semaphore, all stored in doozer. Waiters acquire a lock in the order in which they
// asked for it.
//
//	s, err := session.Open(ctx, c) // c is from client.Open; a program needs one of each
//	defer s.Close()
//
//	err = lock.Do(ctx, s, "db/migrate", func(ctx context.Context, lk *lock.Lock) error {
//		_, err := lk.Set(ctx, "/db/version", []byte("7"))
//		return err
//	})
//
// [Do] holds the lock while a function runs. [Acquire] and [Try] return a [Lock] that
// the caller releases. A lock is a mutex unless it has the option [Read], [Write] or
// [Limit].
//
// # Losing a lock
//
// A lock is held through a session (see package session). If the store does not
// acknowledge the session's heartbeats in time, the lock is lost: its Context is
// cancelled with a cause that wraps session.ErrLost. This happens before another
// client can acquire the lock, provided that the clocks of both machines run at
// about the same speed. The program must stop its work when the context is
// cancelled. A lost lock leaves its queue with Release, and otherwise one TTL later.
//
// If a holder's entry in /lock is deleted by hand, the holder notices only in Check,
// Set, Txn and Release.
//
// # Fencing tokens
//
// A paused program may continue after it has lost the lock. Writes that must never
// happen twice should therefore carry the lock's token. Set and Txn do this: the
// store rejects their writes if the lock was lost, however late they arrive. Other
// resources should compare tokens themselves. Tokens only increase, so a resource
// should reject a token that is smaller than the largest it has seen.
//
// # Names
//
// A lock's name consists of one or more parts separated by slashes. Its files are
// in /lock/<name> and are deleted when the lock is no longer in use. All clients
// that use a name at the same time must use it for the same kind of lock: a mutex,
// a read-write lock, or a semaphore with the same limit. Otherwise they get
// ErrConf. For example, if a program acquires a lock with Read, use Write or
// 'doozer lock --write' to exclude it.
//
// Locks are not reentrant: a holder that acquires its lock again waits for itself.
//
// # Errors
//
// Acquire returns ErrConf, ErrBadName, ErrBadLimit, an error of the store, or ctx's
// error if ctx is done first. Once it has a queue position, it keeps waiting while
// the store is unavailable. Try returns ErrHeld if the lock is held.
package lock
