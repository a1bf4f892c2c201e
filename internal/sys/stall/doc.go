// Package stall lets a goroutine outlast a disk that stalls.
//
// A system call on such a disk can't be cancelled. So each type here makes its calls on another
// goroutine, one at a time, and a stall blocks only that one. The types differ in what the caller
// does meanwhile: with a [File] it continues, with a [Reader] it uses the previous result, and with
// a [Worker] it waits until it has something more urgent to do.
//
// Files and Readers are safe for concurrent use.
package stall
