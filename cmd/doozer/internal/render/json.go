package render

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/internal/format/usertext"
)

// parseJSON is the function json of templates.
func parseJSON(text string) (any, error) {
	b, err := usertext.Decode([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	if _, err := dec.Token(); err != io.EOF {
		return nil, errors.New("not JSON: there is text after the value")
	}
	if usertext.Replaced(b, fmt.Sprint(v)) {
		return nil, errors.New("not JSON: a string is not valid Unicode")
	}
	return withNumbers(v), nil
}

// withNumbers replaces each json.Number in v with a number.
func withNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		return newNumber(v)
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withNumbers(v[key])
		}
	}
	return v
}

// number is a JSON number that prints as it was stored. It is a struct, so that no function takes
// it for a list or a string.
type number struct{ text []byte }

// zero is like number for the value 0. It is an empty slice, because that makes it false in
// {{if}}. Its text fills the capacity.
type zero []byte

func newNumber(text json.Number) any {
	if f, _ := text.Float64(); f == 0 {
		return slices.Clip(zero(text))[:0]
	}
	return number{[]byte(text)}
}

// MarshalJSON implements json.Marshaler.
func (z zero) MarshalJSON() ([]byte, error) { return z[:cap(z)], nil }

// Format implements fmt.Formatter.
func (z zero) Format(s fmt.State, verb rune) { number{z[:cap(z)]}.Format(s, verb) }

// MarshalJSON implements json.Marshaler.
func (n number) MarshalJSON() ([]byte, error) { return n.text, nil }

// Format implements fmt.Formatter, for verbs such as %d and %.2f.
func (n number) Format(s fmt.State, verb rune) {
	text := string(n.text)
	whole, isWhole := new(big.Int).SetString(text, 10)
	isFloatVerb := strings.ContainsRune("eEfFgG", verb)
	var v any
	switch {
	case strings.ContainsRune("vsq", verb):
		v = text
	case isWhole && isFloatVerb:
		v = new(big.Float).SetInt(whole)
	case isWhole:
		v = whole
	default:
		v, _ = strconv.ParseFloat(text, 64) // infinite if it is out of range
	}
	fmt.Fprintf(s, fmt.FormatString(s, verb), v)
}

// length is the function len. That of a number is the length of its text, or 0 for zero.
func length(v any) (int, error) {
	if n, ok := v.(number); ok {
		return len(n.text), nil
	}
	switch value := reflect.ValueOf(v); value.Kind() {
	case reflect.String, reflect.Slice, reflect.Map:
		return value.Len(), nil
	}
	return 0, errors.New("the argument is not a text, a list or an object")
}

// The comparisons below replace those of package template, which don't know number.

// precision is the number of bits with which numbers are compared: over 70 digits.
const precision = 256

// numeric returns the value of v, or nil if v is not a number.
func numeric(v any) *big.Float {
	switch v.(type) {
	case number, zero, int, byte, float64:
		f, _ := new(big.Float).SetPrec(precision).SetString(fmt.Sprint(v))
		return f
	}
	return nil
}

// compare orders two numbers or two strings.
func compare(a, b any) (int, error) {
	if x, y := numeric(a), numeric(b); x != nil && y != nil {
		return x.Cmp(y), nil
	}
	x, xOK := a.(string)
	y, yOK := b.(string)
	if !xOK || !yOK {
		return 0, errors.New("incompatible types for comparison")
	}
	return strings.Compare(x, y), nil
}

// ordered returns a function that reports whether compare gives one of the results.
func ordered(results ...int) func(a, b any) (bool, error) {
	return func(a, b any) (bool, error) {
		result, err := compare(a, b)
		return slices.Contains(results, result), err
	}
}

// differs is the function ne.
func differs(a, b any) (bool, error) {
	sameType := reflect.TypeOf(a) == reflect.TypeOf(b)
	if a == nil || b == nil || sameType && reflect.ValueOf(a).Comparable() {
		return a != b, nil
	}
	result, err := compare(a, b)
	return result != 0, err
}

// equals is the function eq. It reports whether a equals one of the others.
func equals(a, b any, more ...any) (bool, error) {
	for _, other := range append([]any{b}, more...) {
		different, err := differs(a, other)
		if err != nil || !different {
			return !different, err
		}
	}
	return false, nil
}
