package ring

import (
	"crypto/md5"
	"hash/crc32"
	"math"
	"math/big"
	"unicode/utf8"
)

// placementMethod is a simple method to distribute keys over servers.
type placementMethod struct {
	Name string
	// Pick returns the index of key's server, from 0 to n-1.
	Pick func(key string, n int) int
}

// textbookMethods returns some methods to compare with a ring. First letters
// distribute keys unevenly, and hashes modulo n move nearly all keys when n
// changes.
func textbookMethods() []placementMethod {
	return []placementMethod{{"first letter", firstLetter}, {"crc32", byCRC}, {"md5", byMD5}}
}

// firstLetter divides the alphabet into n ranges. Server s gets the letters from
// index 26*s/n on, rounded down. Characters that sort before the letters go to the
// first server, and those that sort after them to the last.
func firstLetter(key string, n int) int {
	r, size := utf8.DecodeRuneInString(key)
	if size == 0 {
		return 0
	}
	if r >= 'A' && r <= 'Z' {
		r += 'a' - 'A'
	}
	letter := int(min(max(r, 'a'), 'z') - 'a')
	for s := n - 1; s > 0; s-- {
		if letter >= 26*s/n {
			return s
		}
	}
	return 0
}

func byCRC(key string, n int) int {
	return int(crc32.ChecksumIEEE([]byte(key)) % uint32(n))
}

// byMD5 returns the md5 sum, as a number of 128 bits, modulo n.
func byMD5(key string, n int) int {
	sum := md5.Sum([]byte(key))
	return int(new(big.Int).Mod(new(big.Int).SetBytes(sum[:]), big.NewInt(int64(n))).Int64())
}

// deviation returns the standard deviation of list divided by its mean, or 0 for an
// empty list.
func deviation(list []float64) float64 {
	var sum, squares float64
	for _, x := range list {
		sum += x
	}
	mean := sum / float64(len(list))
	for _, x := range list {
		squares += (x - mean) * (x - mean)
	}
	if mean == 0 || len(list) == 0 {
		return 0
	}
	return math.Sqrt(squares/float64(len(list))) / mean
}
