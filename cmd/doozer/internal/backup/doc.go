// Package backup has the verb that saves the whole store to a file.
//
// The data comes from client.Backup. Package internal/backup writes, verifies and
// renames the file. 'doozerd verify' and 'doozerd restore' read it.
package backup
