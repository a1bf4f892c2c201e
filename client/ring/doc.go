// Package ring provides consistent hashing. The members of a ring are listed in a
// file in the store, so all programs agree on which member owns a key, and a single
// write changes the ring for all of them.
//
//	live, err := ring.Open(ctx, c, "cache", ring.Config{Snapshot: "/var/cache/app/cache.ring"})
//	addr := live.Ring().Get("user:42")
//
// The file of the ring NAME is /ring/NAME. Its rev is the ring's version, or Epoch.
// client/ring/FORMAT.md describes the format and the exact hash functions, with test
// vectors. Keys are assigned to names and not to addresses, so a member that
// moves to another host keeps its keys.
//
// [Open] returns a [Live], which keeps the current [Ring] up to date and can keep a copy
// of it on the local disk. A Ring is one version: it never changes, and its lookups make
// no request. [Load] limits the load of each member.
//
// # Changing a ring
//
// A [File] describes the members. [Create] writes it to the store, and [Edit] changes it
// atomically:
//
//	_, err := ring.Edit(ctx, c, "cache", func(f *ring.File) error {
//		return f.Add("c4", ring.Spec{Addr: "10.0.0.4:11211"})
//	})
//
// To see the effect of a change first, build both rings with [New] and compare them with
// [Moves].
//
// A file that exceeds a limit, such as [MaxNodes], is invalid and causes ErrBadFile. A
// Live then keeps the last valid ring and reports the error in its Status.
package ring
