//go:build !linux

package transfer

import "time"

func isDraining(int, time.Duration) bool { return false }
