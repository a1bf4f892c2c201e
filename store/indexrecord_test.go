package store

import (
	"encoding/binary"
	"testing"
)

func TestInvalidIndex(t *testing.T) {
	key := appendGroupKey(nil, indexKey, 0)
	index := func(numbers ...uint64) (value []byte) {
		for _, n := range numbers {
			value = binary.AppendUvarint(value, n)
		}
		return seal(key, value)
	}
	valid := index(1, 2, 1, 0, 2, 1, 1, 0)
	if problem := decodeIndex(key, valid, func(change) {}); problem != "" {
		t.Errorf("a valid index: %s", problem)
	}
	for name, value := range map[string][]byte{
		"a rev twice":         index(1, 1, 1, 0, 1, 1, 1, 0),
		"no remaining change": index(1, 1, 0),
		"a missing ordinal":   index(1, 2, 2, 0),
		"too high an ordinal": index(1, 2, 2, MaxTxnParts-1, 0),
	} {
		if decodeIndex(key, value, func(change) {}) == "" {
			t.Errorf("an index with %s is accepted", name)
		}
	}
	l := NewLoader()
	l.meta.level = 3
	if l.addIndex(key, valid) == "" {
		t.Error("an index is accepted at level 3")
	}
}
