package flaghelp

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// RefuseEmpty returns an error if line gives one of flags an empty value, as an unset variable
// does. Such a flag would count as not given. The flags named in freeText may be empty.
func RefuseEmpty(flags *pflag.FlagSet, line []string, freeText ...string) error {
	// A parsed flag doesn't show each value that it got, so parse the line again.
	again := pflag.NewFlagSet("", pflag.ContinueOnError)
	again.AddFlagSet(flags)
	return again.ParseAll(line, func(f *pflag.Flag, value string) error {
		if strings.TrimSpace(value) != "" || slices.Contains(freeText, f.Name) {
			return nil
		}
		return fmt.Errorf("--%s is empty: check that the variable is set, or leave out --%[1]s", f.Name)
	})
}
