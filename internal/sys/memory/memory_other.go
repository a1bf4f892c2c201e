//go:build !darwin

package memory

import "math"

// installed knows no limit. Linux has it in /proc/meminfo.
func installed() int64 { return math.MaxInt64 }
