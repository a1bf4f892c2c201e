package livestate

import (
	"bytes"
	"strconv"
)

// SequenceDir has a file for each sequence of package sequence.
const SequenceDir = "/sequence/"

// EncodeSequence returns the file of a sequence whose next number is next.
func EncodeSequence(next int64) []byte { return strconv.AppendInt(nil, next, 10) }

// ParseSequence returns the next number of a sequence, or 0 if value is not a positive
// number.
func ParseSequence(value []byte) int64 {
	n, err := strconv.ParseInt(string(bytes.TrimSpace(value)), 10, 64)
	if err != nil || n < 1 {
		return 0
	}
	return n
}
