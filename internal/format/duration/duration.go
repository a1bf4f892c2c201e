// Package duration parses the durations in flags, which may be given in days.
package duration

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// Parse is like time.ParseDuration, but also accepts whole days of 24 hours, as in 7d.
func Parse(text string) (time.Duration, error) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		days = strings.TrimPrefix(days, "+")
		if n, err := strconv.ParseUint(days, 10, 16); err == nil { // 16 bits can't overflow the result
			return time.Duration(n) * 24 * time.Hour, nil
		}
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return 0, errors.New("must be a duration such as 500ms, 5s, 2m, 36h or 7d")
	}
	return d, nil
}

// Value is a pflag.Value that accepts what Parse does.
type Value time.Duration

// Flag sets *p to its default, and returns a Value that writes to p.
func Flag(p *time.Duration, defaultValue time.Duration) *Value {
	*p = defaultValue
	return (*Value)(p)
}

// Set implements pflag.Value.
func (v *Value) Set(text string) error {
	d, err := Parse(text)
	if err == nil {
		*v = Value(d)
	}
	return err
}

// String omits the unit of zero, so that the help shows no default for it.
func (v *Value) String() string {
	if *v == 0 {
		return "0"
	}
	return time.Duration(*v).String()
}

// Type implements pflag.Value.
func (v *Value) Type() string { return "duration" }
