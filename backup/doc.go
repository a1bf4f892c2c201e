// Package backup (internal to doozer) implements the format of backup files. A file gets its
// final name only when it is complete.
//
// # Format
//
//	{"doozer_backup":1,"cluster":"5f0c...","rev":4711, ...}   Header, one line
//	9f86d081...                                               SHA-256 of that line, in hex
//	DOOZERCK ...                                              Header.Size bytes: the state
//
// The state has the format of the snapshots that nodes send to each other; see
// consensus/checkpoint. Its last 32 bytes are the SHA-256 of the rest. Save and Write
// also check its records against their hashes. Only loading the state shows whether they
// form a valid store.
//
// The file may be compressed with gzip, and then encrypted by any command. Open
// detects the compression, but needs the command that decrypts.
//
// # Errors
//
// All errors about the content of a backup wrap ErrDamaged. Other errors come from
// the file system or from the filter command.
package backup
