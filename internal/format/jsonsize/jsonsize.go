// Package jsonsize measures JSON without decoding it. An element such as {} has two bytes, but
// needs about a hundred in memory. So a server counts the elements of a request first.
package jsonsize

// maxDepth is the deepest nesting that package json accepts.
const maxDepth = 10_000

// Elements returns the number of elements in all arrays of text. If text is malformed, it
// returns at least the number that a decoder can find before it fails.
func Elements(text []byte) (n int) {
	var open []byte   // the brackets that are not yet closed
	var previous byte // the last byte that is not white space
	for i := 0; i < len(text) && len(open) <= maxDepth; i++ {
		c := text[i]
		if c <= ' ' {
			continue
		}
		inArray := len(open) > 0 && open[len(open)-1] == '['
		if inArray && c != ']' && (previous == '[' || previous == ',') {
			n++
		}
		switch c {
		case '[', '{':
			open = append(open, c)
		case ']', '}':
			open = open[:max(0, len(open)-1)]
		case '"':
			i = endOfString(text, i)
		}
		previous = c
	}
	return n
}

// endOfString returns the index of the quote that ends the string at text[start].
func endOfString(text []byte, start int) int {
	i := start + 1
	for i < len(text) && text[i] != '"' {
		if text[i] == '\\' {
			i++
		}
		i++
	}
	return i
}
