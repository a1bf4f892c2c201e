//go:build !linux

package wholefile

import "os"

// DropCache does nothing. On Linux, it makes the next read of a range use the disk.
func DropCache(*os.File, int64, int64) {}
