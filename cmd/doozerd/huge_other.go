//go:build !linux || race

package main

// useHugePages does nothing: only Linux has this request, and the race detector
// would touch all of the memory.
func useHugePages(int64) {}
