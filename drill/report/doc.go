// Package report formats the results of drills. It writes text for a terminal, or
// JSON. It is not meant for use outside doozer.
//
// Text and JSON write one format each. Save writes both to a directory. Judge
// returns the verdict, which is the same in both formats.
package report
