package stream

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
)

// Command is a command of a stream.
type Command struct {
	Name string // in upper case
	Args []string
	Raw  []byte // as it is in the stream
}

// First returns the first command in b, or the zero Command if it is incomplete. The
// error quotes the bytes that can't be parsed.
func First(b []byte) (c Command, err error) {
	n, size, err := number(b, '*')
	if err != nil || size == 0 {
		return Command{}, err
	}
	for i := range n {
		length, used, err := number(b[size:], '$')
		if err != nil || used == 0 {
			return Command{}, err
		}
		size += used
		if len(b)-size-2 < length {
			return Command{}, nil
		}
		if word := string(b[size : size+length]); i == 0 {
			c.Name = strings.ToUpper(word)
		} else {
			c.Args = append(c.Args, word)
		}
		size += length + 2
	}
	c.Raw = b[:size]
	return c, nil
}

// Encode returns a command in the form of a stream.
func Encode(words ...string) []byte {
	b := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, w := range words {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(w), w)
	}
	return b
}

// number parses a line with a mark and a number. used is 0 if the line is
// incomplete.
func number(b []byte, mark byte) (n, used int, err error) {
	end := bytes.Index(b[:min(len(b), 32)], []byte("\r\n"))
	if end < 0 {
		if len(b) >= 32 {
			return 0, 0, fmt.Errorf("%.32q", b)
		}
		return 0, 0, nil
	}
	if b[0] != mark {
		return 0, 0, fmt.Errorf("%.32q", b[:end])
	}
	n, err = strconv.Atoi(string(b[1:end]))
	if err != nil || n < 0 {
		return 0, 0, fmt.Errorf("%.32q", b[:end])
	}
	return n, end + 2, nil
}
