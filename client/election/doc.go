// Package election elects one leader among any number of candidates.
//
//	s, err := session.Open(ctx, c) // c is from client.Open; a program needs one of each
//	defer s.Close()
//
//	err = election.Run(ctx, s, "scheduler", addr, func(ctx context.Context, l *election.Leadership) error {
//		return schedule(ctx, l.Term()) // until ctx is done
//	})
//
// [Run] calls the function whenever this program leads. The leader publishes a value, here its
// address, which any program can read with [Current] or [Observe].
//
// # Terms
//
// Candidates wait in a queue, and the first one leads. Each leader has a term, which is larger than
// all earlier ones. The store rejects writes that a former leader makes with Leadership.Set or
// Leadership.Txn. Give other systems the term as a fencing token, so that they can do the same.
//
// The term and the value are in the file /lock/<name>/val, as {"v":1,"term":..,"value":..}, until
// the leader leaves the queue. Campaign returns only after the store has accepted this file. So a
// candidate whose session has expired never becomes the leader.
//
// If a leader's entry in the queue is deleted by hand, the leadership is lost within
// a heartbeat. After any other loss, the entry leaves the queue with Resign, and
// otherwise one TTL later. So a program may just campaign again.
//
// # Observers
//
// Current returns the leader, and Observe also yields every change. Observers need no
// session. If a leader dies, both name it until another candidate takes over, or the
// cluster removes the leader, after about two minutes with the default TTL.
// ObserveLive reports that there is no leader as soon as the leader's session has
// expired.
//
// # Errors
//
// The errors are the same as in package lock: ErrConf and ErrBadName for names,
// ErrHeld from Try, session.ErrLost after a loss of leadership, and ErrResigned
// after Resign.
package election
