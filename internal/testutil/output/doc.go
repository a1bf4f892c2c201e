// Package output captures the output of programs or loggers. Tests can read the
// output while the programs are still running.
package output
