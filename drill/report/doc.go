// Package report formats the results of drills. It writes text for a terminal, or
// JSON.
//
// Text and JSON write one format each. Save writes both to a directory. Judge
// returns the verdict, which is the same in both formats.
//
// # Goroutines and errors
//
// The package starts no goroutines. Errors come from the writer, or from the file
// system. An error of the file system contains the path.
package report
