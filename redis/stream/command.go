package stream

import (
	"bytes"
	"fmt"
	"iter"
	"strconv"
	"strings"
)

// Command is a command of a stream.
type Command struct {
	Name string   // in upper case
	Args [][]byte // parts of Raw
	Raw  []byte   // as it is in the stream
}

// First returns the first command in b, or the zero Command if it is incomplete. The
// error quotes the bytes that can't be parsed.
func First(b []byte) (Command, error) { return first(b, nil) }

// first is like First, but reuses the memory of args.
func first(b []byte, args [][]byte) (c Command, err error) {
	c.Args = args[:0]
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
		if word := b[size : size+length]; i == 0 {
			c.Name = strings.ToUpper(string(word))
		} else {
			c.Args = append(c.Args, word)
		}
		size += length + 2
	}
	c.Raw = b[:size]
	return c, nil
}

// all yields the commands of a stream, each with the selected database. Their Args are valid
// only until the next one.
func all(stream []byte) iter.Seq2[string, Command] {
	return func(yield func(string, Command) bool) {
		db := "0"
		for c, _ := First(stream); c.Raw != nil && yield(db, c); c, _ = first(stream, c.Args) {
			stream = stream[len(c.Raw):]
			if c.Name == "SELECT" {
				db = string(c.Args[0])
			}
		}
	}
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
