//go:build !linux

package runner

import (
	"os"
	"syscall"
)

func ownProgram() string {
	path, err := os.Executable()
	if err != nil {
		return os.Args[0]
	}
	return path
}

func adoptOrphans()                       {}
func killWithParent(*syscall.SysProcAttr) {}
func children() []int                     { return nil }
