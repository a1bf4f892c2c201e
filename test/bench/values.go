package main

import (
	"crypto/rand"
	"sync"
	"sync/atomic"
)

// Values are overlapping parts of one block of random bytes, so they cost the load no time. With
// equal values, a system could share or compress them in a way that helps no user.
const (
	// distinctValues is the number of values after which they repeat.
	distinctValues = 1 << 23
	// valueStride is the distance between two consecutive values. It is odd, so that every offset
	// gets its turn, and about 0.618 of the block, so that values overlap as late as possible.
	valueStride = 5_184_445
)

var (
	randomBlock = sync.OnceValue(func() []byte {
		b := make([]byte, distinctValues+largeValue)
		rand.Read(b)
		return b
	})
	valuesUsed atomic.Uint64
)

// nextValue returns a new value of up to largeValue bytes. It must not be modified.
func nextValue(size int) []byte {
	offset := valuesUsed.Add(1) * valueStride % distinctValues
	return randomBlock()[offset:][:size:size]
}
