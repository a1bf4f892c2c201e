// Package faultfs (internal to doozer) implements wal.FS in memory. It can inject faults and
// power cuts. Tests and simulations use it as the disk of consensus/wal.
//
// MemFS distinguishes what programs see from what is on the disk. Sync and SyncDir
// make changes durable. CrashClone returns the file system after a power cut: each
// 512-byte sector written since the last sync, and each directory operation, is
// randomly kept or lost. A journalling file system is more reliable, since it keeps
// directory operations in order.
//
// TornClone also tears sectors, which real disks are assumed not to do. ReadTrace
// and Replay apply the system calls of a real process, as recorded by strace.
// Restore writes the files that remain after a power cut back to a real directory.
//
// A function set by SetFault sees each operation before it runs and can make it
// fail. After a failed sync, the sectors remain unsynced.
//
// MemFS is safe for concurrent use and starts no goroutine. It stores only files;
// directories always exist. Only sectors that were written use memory.
package faultfs
