package main

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// envPrefix is the prefix of the variables that set flags.
const envPrefix = "DOOZERD_"

// For a service named doozerd or doozerd-a, Kubernetes and Docker set these
// variables in every container. They are not settings: DOOZERD_SERVICE_HOST,
// DOOZERD_PORT=tcp://10.0.0.1:8046, DOOZERD_PORT_8046_TCP_ADDR, DOOZERD_ENV_HOME.
var (
	serviceVariable = regexp.MustCompile(`^DOOZERD_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?|ENV_.+)$`)
	servicePort     = regexp.MustCompile(`^DOOZERD_(.+_)?PORT=(tcp|udp|sctp)://`)
)

// readEnv sets the flags that are missing on the command line from variables with
// the prefix DOOZERD_. A variable that matches no flag is an error, like an unknown
// flag. These variables apply only to a node, not to the other commands.
func (p *program) readEnv(c *cobra.Command) error {
	p.fromEnv = map[string]string{}
	for _, kv := range p.env {
		kv = strings.TrimPrefix(kv, "\ufeff") // a byte-order mark in the first line of a file
		key, value, _ := strings.Cut(kv, "=")
		name, ok := strings.CutPrefix(key, envPrefix)
		if !ok {
			continue
		}
		flag := c.Flags().Lookup(strings.ToLower(strings.ReplaceAll(name, "_", "-")))
		switch {
		case flag == nil && (serviceVariable.MatchString(key) || servicePort.MatchString(kv)):
			continue
		case flag == nil:
			return fmt.Errorf("environment variable %s names no flag: correct its name or unset it; see 'doozerd --help'", key)
		case flag.Changed, value == "" && flag.Annotations[groupKey] == nil: // cobra's --help and --version have no group
			continue
		}
		p.fromEnv[flag.Name] = key
		if err := c.Flags().Set(flag.Name, value); err != nil {
			return flagError(err)
		}
	}
	return nil
}

// flagError returns an error for an invalid value that describes valid ones.
func flagError(err error) error {
	bad, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	flag := bad.GetFlag()
	want := "valid"
	switch flag.Value.Type() {
	case "int", "int64":
		want = "a whole number"
		if _, err := strconv.ParseInt(bad.GetValue(), 0, 0); errors.Is(err, strconv.ErrRange) {
			want = "a number in range"
		}
	case "size":
		want = "a size"
	case "duration":
		want = "a time with its unit"
	case "bool":
		return fmt.Errorf("--%s %q is not true or false", flag.Name, bad.GetValue())
	case "stringSlice":
		want = "a list with commas"
	}
	return fmt.Errorf("--%s %q is not %s, such as %s", flag.Name, bad.GetValue(), want, strings.Trim(flag.DefValue, "[]"))
}

// explain formats an error as one line. If the error names a flag that a variable
// has set, explain adds the name of the variable, since the command line does not
// show the value. It also explains invisible characters that an editor has added to
// the value.
func (p *program) explain(err error) string {
	line := strings.Join(strings.Fields(err.Error()), " ")
	for _, flag := range slices.Sorted(maps.Keys(p.fromEnv)) {
		if regexp.MustCompile(`--` + flag + `([^a-z-]|$)`).MatchString(line) {
			line += fmt.Sprintf(" (%s sets --%s)", p.fromEnv[flag], flag)
		}
	}
	switch {
	case strings.Contains(line, `\r`):
		line += `; \r is a Windows line end: save the file that it comes from with Unix line ends`
	case strings.Contains(line, `\ufeff`):
		line += `; \ufeff is a byte-order mark: save the file that it comes from without it`
	}
	return line
}

// warnEmptyFlags warns about flags that are empty or the number zero, which mean the default.
// The cause may be an unset variable in a script.
func warnEmptyFlags(flags *pflag.FlagSet, log *slog.Logger) {
	flags.Visit(func(f *pflag.Flag) {
		text := f.Value.String()
		switch {
		case !isGiven(f):
			log.Warn("a flag has no value; using its default", "flag", "--"+f.Name, "default", f.DefValue)
		case f.Value.Type() != "string" && (text == "0" || text == "0s"):
			log.Warn("a flag is zero; using its default", "flag", "--"+f.Name, "default", f.DefValue)
		}
	})
}

// isGiven reports whether a flag of a node was set to a value that is not empty.
func isGiven(f *pflag.Flag) bool {
	o, ok := f.Value.(*optionalValue)
	return ok && o.set
}
