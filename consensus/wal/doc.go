// Package wal (internal to doozer) stores the Raft log on disk. It keeps entries and HardState
// in segment files, with one write and one fdatasync per batch.
//
// FS and File abstract the disk. Package faultfs implements them in memory, and simulates
// power cuts.
//
// # File format
//
// Segments are named <sequence>-<first index>.wal. Each has 64 MiB, is allocated
// before use and never reused, so a byte that was not written is zero. The first
// sector of 512 bytes is the segment's header. It identifies the node and cluster,
// the segment, and the first batch. Batches follow, one for each Append. Each
// starts at a sector boundary and has a header, records, and zeros up to the end of
// the sector. The sequence numbers in the headers are consecutive over the whole
// log. format.go and record.go show the layouts. Small batches overwrite zeros that
// were written ahead of them. That doesn't change the content, but saves the file
// system a metadata update for each batch (Log.zeroAhead).
//
// Every batch repeats the HardState. The first batch of a segment also repeats the
// base, which is the last compacted index with its term. In addition, it records
// the last index before the batch. So the segments that remain after older ones
// were removed are a complete log. An entry that conflicts with older ones is
// appended like any other, and replay uses the later record. Written data is never
// overwritten, so readers of a file need no lock.
//
// # Assumptions about the disk
//
// The disk writes a sector of 512 bytes atomically, and sectors in any order. Data
// that fdatasync reported as stored survives a power cut, and so do names after a
// sync of their directory. Anything written since the last sync may be kept or
// lost. The disk may return wrong data, which checksums detect.
//
// # Commit points and crashes
//
// Append commits with the fdatasync of its batch. Until then a crash may leave the
// batch complete, torn or missing. Its entries become readable after the fdatasync.
//
// A new segment is allocated and synced under a temporary name. Rotation syncs the
// old segment, writes and syncs the header of the new one, renames it, syncs the
// directory, and only then writes a batch. A crash before the rename leaves a file
// that Open removes; a crash after it leaves an empty segment that Open continues
// to use. A *.wal file without a valid header is therefore damage.
//
// Compact moves the base in memory. If some segments then have no live entry, it
// makes a batch with the base durable and removes these segments, the oldest first.
// It syncs the directory after each removal, so a crash never leaves a gap.
//
// Reset commits with one batch in a new segment. A crash before the commit leaves
// the old log. A crash after it leaves the new log and old segments, which the next
// Open removes.
//
// A failed write, sync or removal is final. The kernel may have dropped the data
// and marked the pages clean, so a second fdatasync that succeeds proves nothing.
// Every later change returns the first error, and the process must exit. Reads
// continue to return the entries that were synced before the failure. The next Open
// may read the newest batches from such clean pages. Open therefore writes and
// syncs again all batches that no later batch confirms as durable.
//
// # Torn tail or damage
//
// Each batch records the sequence number up to which all batches were durable
// before it was written. Normally that is the previous batch. Batches appended
// without sync form a group, which a crash may tear anywhere. At the first position
// without a valid batch, Open applies these rules in order:
//
//   - A later batch was written after the missing one had been synced, or a later
//     segment exists: damage. (An earlier segment may end with zeros if the header
//     of the next segment has the right batch number.)
//   - The sector is zero: the end of the log, or a torn write whose first sector
//     was lost.
//   - The sector is neither zero nor a valid header: damage, since a sector is
//     written atomically.
//   - The header is valid, but the payload is not: a torn write if more sectors of
//     the batch are zero than its header records, since the additional ones never
//     reached the disk. Otherwise damage. A torn batch must be followed by the
//     header of the next batch or a zero sector; anything else is damage.
//
// These are damage too: a file whose length differs from that in its header, a
// missing or misplaced segment, older segments that are missing although no batch
// records their removal, and records that contradict each other. Open clears a torn
// tail and syncs the file before anything is appended; TornTail describes what it
// cleared. For damage that it can't repair, it returns a *CorruptError with segment
// and offset, and leaves the segments unchanged.
//
// Without its newest segment, a log looks as it did before that segment was created.
// So the caller saves the number of each new segment elsewhere (Options.OnSegment),
// and gives it to Open (Options.NewestSegment). The number is saved when the segment is
// durable, and before its first batch. It may be too low, but never too high.
//
// Open can't detect every loss. If the newest batch, or group of batches, was
// synced and later lost all its data or whole sectors, it looks like a torn write.
// Open also can't detect that the end of the newest segment reads as zeros, because
// the disk looks as it did before the last writes.
// For this to happen, the disk must lose the last synced write and also all later
// data that would reveal the loss. A log can't detect this loss if only its data
// shows where it ends. The node has then lost entries or a vote that it
// acknowledged. A running leader sends the node a commit index beyond the end of
// its log, which raft rejects. The rest of the majority still has the committed
// entries. If the first sector of a later batch survives, Open detects the loss.
//
// Open reports a partially written sector, which the assumptions above exclude, as
// damage or cuts it off. It never accepts such a sector as data.
//
// # Repair
//
// Salvage reads the intact batches of a damaged log. A gap in their numbers shows
// that batches are lost. These may have replaced any earlier entry, so only the
// batches after the last gap show what the log contains. Each of them shows where the
// log ends: a batch without entries repeats the base and the last index.
//
// Open repairs a log if its last batch is intact, and no entry after the checkpoint
// precedes the last gap. The last batch has the current term and vote. If it is
// damaged, it may have had a newer vote than any other batch, so Open refuses. Seal
// keeps the entries of a checkpoint out of the last batch. The repair writes the
// HardState and the entries after the checkpoint to a new segment, and removes all
// others. Open also refuses a log that lacks its oldest segments without a record of
// their removal, because that record may have vanished with the last batches.
//
// A valid batch header shows where the next batch starts. After an invalid one,
// Salvage searches the following sectors, which may contain a client's data. That
// data can't pass for a batch: the CRC of a batch header depends on a random salt in
// the segment's header, which never leaves the node. A stored segment may have
// no salt. Salvage doesn't search in it, and continues with the next segment.
//
// Join combines the intact entries of several logs, for a cluster in which no
// majority can start.
//
// # Requirements for callers
//
// Open only one Log for a directory at a time. Don't change entries after Append.
//
// A HardState that was appended alone and without sync is only in memory until the
// next batch. After a kill, the Commit found on disk may therefore be lower than
// the index of a checkpoint that is newer than the log's base. Raise it to the
// checkpoint's index before starting raft. That is safe, because a checkpoint has
// only committed entries.
//
// # Limits
//
// Each entry above the base uses 24 bytes of memory. Their number depends on how often
// the caller calls Compact.
//
// # Goroutines
//
// One goroutine prepares the next segment. Open and each rotation start it, and it
// stops by itself. The next rotation and Close wait for it.
//
// # Errors
//
// Open returns ErrForeign, ErrNewerFormat, *CorruptError or a file system error.
// Append, Compact and Reset reject a call with ErrGap, ErrCommitted, ErrNotInLog or
// ErrTooLarge; any other error is final. Entries returns raft.ErrCompacted,
// raft.ErrUnavailable or *CorruptError. After Close, all four return ErrClosed.
package wal
