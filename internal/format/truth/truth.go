// Package truth converts booleans to numbers, for metrics, counts and comparisons.
package truth

// Int returns 1 for true, and 0 for false.
func Int(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Float is like Int.
func Float(b bool) float64 { return float64(Int(b)) }
