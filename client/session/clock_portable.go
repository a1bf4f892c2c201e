//go:build !unix || aix || netbsd

package session

import "time"

var processStart = time.Now()

func bootTime() time.Duration { return time.Since(processStart) }
