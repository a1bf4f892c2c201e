package ring

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
)

// Weight is a node's share of the keys relative to other nodes, in thousandths.
// Zero means One.
type Weight uint32

// One is the default weight.
const One Weight = 1000

var errWeight = errors.New("a weight is a number from 0.001 to 1000 with at most three decimals")

// ParseWeight parses a weight: digits, optionally followed by a decimal point and
// one to three digits.
func ParseWeight(s string) (Weight, error) {
	whole, decimals, point := strings.Cut(s, ".")
	if point && (decimals == "" || len(decimals) > 3) || len(whole) > 4 || !digits(whole) || !digits(decimals) {
		return 0, errWeight
	}
	n, err := strconv.ParseUint(whole+decimals+"000"[len(decimals):], 10, 32)
	if err != nil || whole == "" || n == 0 || Weight(n) > MaxWeight {
		return 0, errWeight
	}
	return Weight(n), nil
}

func digits(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool { return r < '0' || r > '9' }) < 0
}

// String returns the shortest text that ParseWeight parses as w.
func (w Weight) String() string {
	s := strconv.FormatUint(uint64(w.value()/1000), 10)
	if rest := w.value() % 1000; rest != 0 {
		s += "." + strings.TrimRight(strconv.FormatUint(uint64(rest+1000), 10)[1:], "0")
	}
	return s
}

// value returns w, or One if w is 0.
func (w Weight) value() Weight { return cmp.Or(w, One) }
