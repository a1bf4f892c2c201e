// Package sequence generates unique numbers, for example for ids.
//
//	seq, err := sequence.Open(c, "order", 1000)
//	id, err := seq.Next(ctx)
//
// c is a *client.Client from client.Open.
//
// Each program reserves a block of numbers in the store, here 1000, and returns
// them from memory. So a thousand ids cost one write. Within one program the
// numbers increase. Across programs they are not in order: a higher number may have
// been generated earlier.
//
// # Failures
//
// If a program exits, the remaining numbers of its block are never used. If the
// reply to a reservation is lost, the whole block is never used.
//
// A backup does not show which numbers were issued after it. So in a restored store, all
// sequences continue at numbers that depend on the time of the restore, as revs do. This
// includes new sequences, whose names may have been used after the backup.
//
// # Access rights
//
// In a secured cluster, a program needs these flags of 'doozer access add':
//
//	--write /sequence/NAME
//
// # Files
//
// /sequence/<name> contains the next number that is not reserved, as text. The file
// is never deleted automatically. To start with another number, write it to the
// file before the first use. Never decrease the number.
//
// The package starts no goroutines and needs no session.
package sequence
