package cli

import (
	"errors"
	"strconv"
	"time"

	"github.com/spf13/cobra"
)

// Flag types. Each rejects a bad value while the command line is parsed, so that it
// is reported as a usage error before any request is sent.

// RevFlag is a rev given on the command line; 0 means not given.
type RevFlag int64

func (r *RevFlag) String() string {
	if *r == 0 {
		return ""
	}
	return strconv.FormatInt(int64(*r), 10)
}

func (r *RevFlag) Type() string { return "rev" }

func (r *RevFlag) Set(s string) error {
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil:
		return errors.New("must be a number")
	case n < 1:
		return errors.New("revs start at 1")
	}
	*r = RevFlag(n)
	return nil
}

// FormatFlag is -o.
type FormatFlag string

const (
	FormatText FormatFlag = "text"
	FormatJSON FormatFlag = "json"
)

func (f *FormatFlag) String() string { return string(*f) }
func (f *FormatFlag) Type() string   { return "text|json" }

func (f *FormatFlag) Set(s string) error {
	switch FormatFlag(s) {
	case FormatText, FormatJSON:
		*f = FormatFlag(s)
		return nil
	}
	return errors.New("must be text or json")
}

// TimeoutFlag is --timeout. Given reports whether the command line sets it.
// Otherwise, wait and watch have no timeout.
type TimeoutFlag struct {
	Limit time.Duration
	Given bool
}

func (t *TimeoutFlag) String() string { return t.Limit.String() }
func (t *TimeoutFlag) Type() string   { return "duration" }

func (t *TimeoutFlag) Set(s string) error {
	d, err := time.ParseDuration(s)
	switch {
	case err != nil:
		return errors.New("must be a duration such as 500ms, 5s or 2m")
	case d <= 0:
		return errors.New("must be greater than 0")
	}
	*t = TimeoutFlag{Limit: d, Given: true}
	return nil
}

// CountFlag is a limit on a number of results; 0 means not given.
type CountFlag uint32

func (c *CountFlag) String() string {
	if *c == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(*c), 10)
}

func (c *CountFlag) Type() string { return "n" }

func (c *CountFlag) Set(s string) error {
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil || n == 0 {
		return errors.New("must be a number of at least 1")
	}
	*c = CountFlag(n)
	return nil
}

// AddMessage adds the flag --message to a verb.
func AddMessage(cmd *cobra.Command, message *string) {
	cmd.Flags().StringVarP(message, "message", "m", "", "reason for the change, shown in the history")
}
