// Package archive (internal to doozer) maintains a continuous backup of a store, from which the
// store can be restored to any rev, that is, to the state after any write. It implements 'doozer
// archive' and 'doozerd restore'.
//
// An [Archiver] writes an archive. [Open] reads one, and [Dir.Plan] determines which of
// its files are needed to restore a [Target].
//
// An archive is a directory with three kinds of files:
//
//	20261223T140500Z-5f0c21aa.backup.gz   a backup, like those of 'doozer backup'
//	20261223T140459Z-77ab03e2.changes     all changes from one rev to another
//	20261223T140459Z-77ab03e2.mark        the time up to which these are complete
//
// To restore a state, doozer loads the newest backup before that state and applies
// the changes between the two, with their original rev, time, author and message. Two
// files may contain the same revs. This happens after an archiver was killed, or while
// several archivers run.
//
// Backups never change, change files only grow, and marks are replaced whole. So the files can
// be copied one by one while an archiver runs. A change file that ends within a block has the
// changes of the blocks before. It is damaged only if a mark or a later file shows that it had
// more. So a copy should read the marks first, and write them last.
//
// # Forks
//
// If all nodes return to older copies of their data, the history forks: the cluster keeps its
// id and epoch, and issues revs again, for other changes. Only the changes distinguish the
// two histories. A fingerprint identifies a change by its rev, its time in nanoseconds,
// and a hash of its operations. Each change file and each mark has the fingerprint of the
// change before it, in the member "after". Stored files may lack that member.
//
// Three checks use fingerprints. None reads a clock.
//
//   - An archiver compares the store's last change with the archive, before it continues and
//     whenever its watch resumes. If the archive has later changes, the store must show that it
//     may have discarded them. With nothing to compare at its start, it makes a backup at once.
//   - [Dir.Cluster] compares both ends of each change file, and each mark, with all other files.
//   - [Plan.Replay] compares the files that it combines, in every rev that they share and that
//     is still in the history of the restored store.
//
// Two histories look alike only if they have the same change at the same nanosecond in each rev
// that is compared. A rev that one side lacks, such as a discarded heartbeat, can't be compared.
// But the store's time never decreases, so a lower rev with a later time also proves a fork.
//
// An archive can't show which history is the current one, so a fork is an error.
//
// # Format of a change file
//
//	{"doozer_changes":1, ... ,"sum":"8f0d21c79a4b6e35"}        Header, one line
//	length, hash, rev, time, payload                            any number of blocks
//
// A block has the changes of about one second. It consists of
//
//   - the length of the payload, in 4 bytes
//   - the xxhash of everything after the hash, in 8 bytes
//   - the rev up to which the file has every change, in 8 bytes
//   - the time of the last change in nanoseconds since 1970, in 8 bytes
//   - the payload: a message of a watch (proto WatchResponse) with the changes,
//     compressed with DEFLATE
//
// Numbers are big endian. Each block is synced before the next one is written, so a
// crash can only damage the last block. The archiver reads the missing changes from
// the store again. "sum" is the xxhash of the line before it; files of older
// versions don't have it.
//
// # Format of a mark file
//
//	{"doozer_mark":1,"rev":4711,"time":"2026-12-23T15:04:05Z","after":{...},"sum":"8f0d21c79a4b6e35"}
//
// The archive has every change up to the rev, and at the given time the store had
// no later change. An archiver replaces its mark every two seconds. Versions that
// don't know marks ignore them.
package archive
