// Package random makes unpredictable ids.
package random

import (
	"crypto/rand"
	"encoding/hex"
)

// Hex returns n random bytes as 2n hex digits.
func Hex(n int) string {
	b := make([]byte, n)
	rand.Read(b) // never fails: see crypto/rand
	return hex.EncodeToString(b)
}
