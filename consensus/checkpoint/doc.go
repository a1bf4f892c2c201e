// Package checkpoint (internal to doozer) stores the durable state of a node in one bbolt file. A
// checkpoint is what Raft calls a snapshot, but it is updated in place: each Commit writes only
// what has changed. The state is a set of records (key, value). The Raft index that it corresponds
// to is stored in the same transaction.
//
// An Export reads a state as a stream, for another node or a backup, and a Reader decodes
// it. A Stage is built from such a stream beside the DB, and then replaces its file.
//
// # Files
//
//	<path>           the database
//	<path>.staged    a database being built; removed by Open
//	<path>.lock      locked (flock) by the process that has the DB open
//	<path>.redo      a large commit while it is applied to the database;
//	                 completed by Open
//	<path>.redo.new  the same before its commit point; removed by Open
//
// # Durability
//
// A small Commit is one bbolt transaction with records and meta: bbolt writes the
// data pages, calls fdatasync, writes the meta page, and calls fdatasync again. The
// write of the meta page is the commit point. A crash before it leaves the previous
// checkpoint, a crash after it the new one. The log can be replayed onto either.
//
// A large Commit is first written to a redo file. The rename of this file is the
// commit point. Transactions of limited size then apply it to the database
// (redo.go). A crash before the rename leaves the previous checkpoint. A crash
// after it leaves a part of the new one, which Open completes. An error after the
// rename is final.
//
// A new database and a staged one become visible by rename(2) of a complete and
// synced file, followed by fsync of the directory. A crash before the rename leaves
// the old state and a staged file, which the next Open removes; a crash after it
// leaves the new state. If the crash loses the rename, because the directory was
// not yet synced, the old state is still there.
//
// If a callback fails, the transaction is rolled back and the DB remains usable.
// The same applies to a full disk, because bbolt has not written a meta page then.
// Any other failure of a commit, except damage, is final, because the kernel may have
// dropped the data that it could not write: the DB rejects all later commits, and the
// process should exit.
//
// # Goroutines and memory
//
// Load starts a goroutine that reads the file ahead, and stops it before it
// returns. There are no other goroutines. Commit, Install and Close exclude one
// another. Load and Export run concurrently with them, on the state that was
// committed when they started. If a commit is changing the file, they first wait
// for it to complete.
//
// While an Export is open, bbolt can't reuse the pages that the Export reads, so
// each commit makes the file grow. Commits after its Close reuse the space. The
// file shrinks only when a Stage is installed.
//
// bbolt keeps a transaction with all pages that it touches in memory. A commit of
// 250,000 scattered records in one transaction would use almost 1 GB. A large
// commit and a Stage use up to 10 MB for any number of records, because they are
// split into parts. Each part reuses the pages that the previous one freed.
//
// Each value in bbolt is a block of adjacent records, not a single record
// (block.go), because most of the cost of a change is to seek, copy and write a
// value.
//
// Pages read by Load, Export, a large Commit or a Stage are unmapped afterwards
// (releasePages), so that they count as the kernel's cache and not as memory of
// this process.
//
// # Errors
//
// bbolt has no checksums on its data pages, and panics or faults on damaged ones. Every
// read and commit turns that into a *CorruptError. The records have their own hashes,
// which all reads verify after a call to SetDamageHooks. Scrub reads the file for no other purpose.
// A file in which damage was found is neither read nor changed again. Install replaces it.
package checkpoint
