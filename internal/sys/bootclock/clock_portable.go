//go:build !unix || aix || netbsd

package bootclock

import "time"

var processStart = time.Now()

func now() time.Duration { return time.Since(processStart) }
