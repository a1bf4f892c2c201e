// Package programs builds the programs of this module for tests with real processes.
//
// A test binary builds each program once, into a temporary directory that its TestMain
// must delete with Remove. These variables change what is built:
//
//	DOOZER_TEST_RACE=1       build with the race detector
//	DOOZER_TEST_BIN=path     use this doozerd
//	DOOZER_TEST_CLIENT=path  use this doozer
//	GOFLAGS                  as for any go build; canaries pass -overlay
package programs
