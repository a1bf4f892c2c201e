package render

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/doozer-store/doozer/internal/sys/memory"
)

// Limits of one execution of a template, which fails beyond them. Without them, a stored number
// could take all memory, or keep render from noticing that the number was corrected.
const (
	// maxCount limits the number that until or range counts to.
	maxCount = 1_000_000
	// maxRounds limits the rounds of all loops and the calls of templates together. That many
	// take a few seconds.
	maxRounds = 10_000_000
	// maxBytes limits the result.
	maxBytes = 64 << 20
	// maxReads limits the different paths and globs. A node accepts no more watches.
	maxReads = 100_000
)

// maxValue returns the limit for each value that a number or a loop can enlarge. A function needs
// several times the size of its result, and a recursive template still holds the previous ones.
var maxValue = sync.OnceValue(func() int {
	return int(min(maxBytes, cmp.Or(memory.Usable(), math.MaxInt64)/16))
})

// When a fileReader lists files instead of reading each. Only the speed depends on these.
const (
	// minGets is the number of single reads after which a list begins.
	minGets = 16
	// minWatched is the number of paths from which one watch of their list replaces one for each.
	minWatched = 64
	// filesPerGet is about the number of small files in a list that cost as much as a single read.
	filesPerGet = 100
	// bytesPerFile is the size of a value that costs as much as another small file.
	bytesPerFile = 512
)

const limitHint = "check the template's loops, and the numbers that it uses"

var (
	errTooLarge      = fmt.Errorf("the result would exceed %d MiB: %s", maxBytes>>20, limitHint)
	errTooManyRounds = fmt.Errorf("the loops have more than %d rounds: %s", maxRounds, limitHint)
	errTooManyReads  = fmt.Errorf("the template reads more than %d paths: use find, or %s", maxReads, limitHint)
)

// largeValueError reports a value beyond maxValue.
type largeValueError struct{}

func (largeValueError) Error() string {
	return fmt.Sprintf("a value would exceed %d MiB: %s", maxValue()>>20, limitHint)
}

// limitedBuffer collects the result of an execution, and ends the execution at a limit or when
// ctx is done. Package template has no other way to be stopped, so instrument begins each round
// with an empty write.
type limitedBuffer struct {
	ctx    context.Context
	text   bytes.Buffer
	rounds int
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(p) == 0 {
		b.rounds++
	}
	switch {
	case b.ctx.Err() != nil:
		return 0, fmt.Errorf("the template has not finished: %w", b.ctx.Err())
	case b.rounds > maxRounds:
		return 0, errTooManyRounds
	case b.text.Len()+len(p) > maxBytes:
		return 0, errTooLarge
	}
	return b.text.Write(p)
}

func checkCount(n int) error {
	if n > maxCount {
		return fmt.Errorf("can't count to %d, the limit is %d: %s", n, maxCount, limitHint)
	}
	return nil
}

// checkLoop returns v if range may iterate over it.
func checkLoop(v any) (any, error) {
	switch v := v.(type) {
	case int:
		return v, checkCount(v)
	case number:
		return nil, fmt.Errorf("the JSON number %.40s is not a list: to count to it, pipe it into int", v)
	}
	return v, nil
}

// checkAssignment returns v if a variable may get it. A loop can enlarge a variable in each round.
func checkAssignment(v any) (any, error) {
	if spaceAfter(maxValue(), v) < 0 {
		return nil, largeValueError{}
	}
	return v, nil
}

// spaceAfter subtracts the approximate size of v from space. It stops below zero.
func spaceAfter(space int, v any) int {
	const header = 16 // the size of an interface
	space -= header
	if space < 0 {
		return space
	}
	switch v := v.(type) {
	case string:
		space -= len(v)
	case []int, []string:
		space -= header * reflect.ValueOf(v).Len()
	case []any:
		if end, ok := endOf(v); ok {
			return space - end.size
		}
		for _, element := range v {
			space = spaceAfter(space, element)
		}
	case map[string]any:
		for key, member := range v {
			space = spaceAfter(space-len(key), member)
		}
	}
	return space
}

// checkSize fails if values would exceed maxValue together, once encode has converted their text.
// It tries long strings in pieces, so that a refusal needs little memory.
func checkSize(encode func(string) string, values ...any) error {
	const piece = 1 << 20
	space := maxValue()
	for _, v := range values {
		text, _ := v.(string)
		if len(text) < piece {
			space = spaceAfter(space, v)
			continue
		}
		for i := 0; i < len(text) && space >= 0; i += piece {
			space -= len(encode(text[i:min(i+piece, len(text))]))
		}
	}
	if space < 0 {
		return largeValueError{}
	}
	return nil
}

// verbatim is the encoding of checkSize for text that stays as it is.
func verbatim(text string) string { return text }

// escape returns encode(text), unless that is too large.
func escape(encode func(string) string, text string) (string, error) {
	if err := checkSize(encode, text); err != nil {
		return "", err
	}
	return encode(text), nil
}

// fits reports whether count copies of a text are within maxValue.
func fits(count int, text string) bool { return text == "" || count <= maxValue()/len(text) }

// The functions below are like the library's, but have limits.

func until(n int) ([]int, error) {
	if n < -maxCount {
		return nil, fmt.Errorf("can't count down to %d, the limit is %d: %s", n, -maxCount, limitHint)
	}
	if err := checkCount(n); err != nil {
		return nil, err
	}
	step := 1
	if n < 0 {
		step = -1
	}
	list := make([]int, n*step)
	for i := range list {
		list[i] = i * step
	}
	return list, nil
}

func repeat(count int, text string) (string, error) {
	if !fits(count, text) {
		return "", largeValueError{}
	}
	return strings.Repeat(text, count), nil
}

func replaceAll(old, replacement, text string) (string, error) {
	if !fits(strings.Count(text, old), replacement) {
		return "", largeValueError{}
	}
	return strings.ReplaceAll(text, old, replacement), nil
}

func regexReplaceAll(pattern, text, replacement string) (string, error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return "", err
	}
	groups := strings.Count(replacement, "$") // none is longer than the match
	space := maxValue()
	rest := re.ReplaceAllStringFunc(text, func(match string) string {
		space = max(space-len(replacement)-groups*len(match), -1)
		return ""
	})
	if space < len(rest) {
		return "", largeValueError{}
	}
	return re.ReplaceAllString(text, replacement), nil
}

// limitJSON adapts the library's toRawJson or toPrettyJson.
func limitJSON(function any) func(any) (string, error) {
	encode := function.(func(any) (string, error))
	return func(v any) (string, error) {
		if err := checkSize(strconv.Quote, v); err != nil {
			return "", err
		}
		return encode(v)
	}
}

func nindent(spaces int, text string) (string, error) {
	pad, err := repeat(spaces, " ")
	if err != nil {
		return "", err
	}
	return replaceAll("\n", "\n"+pad, "\n"+text)
}

func indent(spaces int, text string) (string, error) {
	text, err := nindent(spaces, text)
	return strings.TrimPrefix(text, "\n"), err
}
