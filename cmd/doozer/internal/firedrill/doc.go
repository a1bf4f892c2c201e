// Package firedrill has the verb firedrill, which tests a temporary cluster under
// faults. places.go finds the program and creates the directories, live.go shows
// the progress, and run.go runs the drills and reports the result. Package drill
// injects the faults, and drill/report writes the report.
//
// The functions that show the progress are called by one goroutine at a time. All
// goroutines and all processes of the cluster have stopped when drill.Conduct
// returns.
package firedrill
