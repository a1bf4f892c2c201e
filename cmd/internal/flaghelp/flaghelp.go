// Package flaghelp adjusts how both programs check and describe their flags, and when they print
// the help.
package flaghelp

import "github.com/spf13/pflag"

// ShortenSwitches makes the help show a boolean flag as --name, instead of --name[=true|false].
// It doesn't change how the flag is parsed.
func ShortenSwitches(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = struct{ pflag.Value }{f.Value} // hides the method IsBoolFlag
		}
	})
}
