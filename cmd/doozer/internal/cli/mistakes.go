package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Advice for users who type the verbs and flags of another store.

// verbsElsewhere maps verbs of etcdctl, consul, zkCli, redis-cli and doozerd to
// advice. Plain synonyms of a verb of doozer are in Verb.Synonyms instead.
var verbsElsewhere = adviceOf([][2]string{
	{"kv", "use 'doozer get' and 'doozer set'"},
	{"endpoint ping info alarm", "use 'doozer status'"},
	{"member members node nodes peers operator config reconfig move-leader", "use 'doozer cluster'"},
	{"leader", "use 'doozer elect --observe NAME' for an election, or 'doozer status' for the nodes"},
	{"keys scan", "use 'doozer find'"},
	{"exists type", "use 'doozer stat'"},
	{"setnx", "use 'doozer add'"},
	{"deleteall rmr", "use 'doozer del -r'"},
	{"mset multi", "use 'doozer txn'"},
	{"mget", "use 'doozer find --values'"},
	{"subscribe monitor addwatch", "use 'doozer watch'"},
	{"publish", "use 'doozer set', and 'doozer watch' to receive changes"},
	{"incr", "use 'doozer sequence'"},
	{"auth user role acl setacl getacl addauth", "use 'doozer access'"},
	{"service services catalog", "use 'doozer registry'"},
	{"lease expire ttl session", "files do not expire: lock, elect and registry delete theirs when the command exits"},
	{"mkdir", "a directory exists while it contains files"},
	{"compact compaction defrag sync", "the nodes do that automatically"},
	{"init demo verify look restore recover", "it is a command of doozerd"},
	{"agent server start", "'doozerd' runs a node"},
})

// flagsElsewhere maps flags of those programs to advice.
var flagsElsewhere = adviceOf([][2]string{
	{"endpoints server host http-addr p port", "use -a for the addresses of the nodes"},
	{"prefix recurse recursive r", "'doozer find --values /app' prints all files below /app"},
	{"keys-only", "'doozer find /app' prints only names"},
	{"cas modify-index", "use --if-rev R to write only if the file has not changed since rev R"},
	{"json write-out w format", "use -o json"},
	{"lease ttl ephemeral", "files do not expire: see 'doozer registry' and 'doozer lock'"},
	{"cacert cert key user password", "use a key file with -a FILE"},
	{"token", "use a key file with -a FILE; an admin creates one with 'doozer access add NAME --new-key'"},
	{"command-timeout dial-timeout", "use --timeout"},
})

// timeFlags maps flags for a time in git, journalctl and others to the flags that may replace
// them, best first.
var timeFlags = adviceOf([][2]string{
	{"since after", "from rev to"},
	{"until before at", "to rev"},
})

// timeFlag returns the flag of cmd that replaces name, or "".
func timeFlag(cmd *cobra.Command, name string) string {
	for ours := range strings.FieldsSeq(timeFlags[name]) {
		if f := cmd.Flags().Lookup(ours); f != nil && f.Value.Type() == "rev|time" {
			return ours
		}
	}
	return ""
}

// adviceOf expands a table of words and advice into a map with one entry for each
// word.
func adviceOf(table [][2]string) map[string]string {
	advice := make(map[string]string)
	for _, row := range table {
		for word := range strings.FieldsSeq(row[0]) {
			advice[word] = row[1]
		}
	}
	return advice
}

// unknownVerb returns an error for arguments that name no verb.
func unknownVerb(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	word := strings.ToLower(args[0])
	var names []string
	for _, verb := range root.Commands() {
		if slices.Contains(verb.SuggestFor, word) {
			return Usagef("unknown command %q; use 'doozer %s'", args[0], verb.Name())
		}
		names = append(append(names, verb.Name()), verb.Aliases...)
	}
	if advice := verbsElsewhere[word]; advice != "" {
		return Usagef("unknown command %q; %s", args[0], advice)
	}
	return Usagef("unknown command %q%s", args[0], didYouMean(word, names))
}

// UnknownVerbOf returns an error for a missing or unknown verb of group.
func UnknownVerbOf(group *cobra.Command, given []string) error {
	var names []string
	for _, verb := range group.Commands() {
		names = append(names, verb.Name())
	}
	all := strings.Join(names, ", ")
	if len(given) == 0 {
		return Usagef("missing subcommand: use one of %s", all)
	}
	return Usagef("unknown subcommand %q: use one of %s", given[0], all)
}

// flagError adds a hint to an error of the flag parser.
func (e *Env) flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); !cmd.HasParent() && len(args) > 0 {
		return unknownVerb(cmd, args)
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return AsUsage(err)
	}
	word, hint := "--"+unknown.GetSpecifiedName(), ""
	if short := unknown.GetSpecifiedShortnames(); short != "" { // pflag parses -recurse as -r -e -c ...
		word, hint = "-"+short, " (put a value that begins with '-' after '--')"
		if i := slices.IndexFunc(e.Args, func(arg string) bool {
			return arg != word && strings.HasSuffix(arg, short) && strings.HasPrefix(arg, "-")
		}); i >= 0 {
			word = e.Args[i]
		}
	}
	name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
	advice := flagsElsewhere[name]
	recursive := cmd.Flags().Lookup("recursive")
	switch {
	case advice == flagsElsewhere["prefix"] && recursive != nil:
		advice = "use -" + recursive.Shorthand
	case advice == flagsElsewhere["prefix"] && strings.Contains(cmd.Use, "GLOB"):
		advice = "a directory stands for all files below it"
	case len(name) > 1 && cmd.Flags().Lookup(name) != nil:
		advice = "use --" + name
	case name == "force" && cmd.Flags().Lookup("overwrite") != nil:
		advice = "use --overwrite"
	case timeFlag(cmd, name) != "":
		advice = "use --" + timeFlag(cmd, name)
	}
	if advice != "" {
		return Usagef("unknown flag: %s; %s%s", word, advice, hint)
	}
	if hint != "" {
		return Usagef("%w%s", err, hint)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
	return Usagef("%w%s", err, didYouMean(word, names))
}

// didYouMean returns a hint with the names that word may be a misspelling of, or
// "".
func didYouMean(word string, names []string) string {
	if slices.Contains(names, word) { // the user typed capitals
		return fmt.Sprintf("; did you mean %s?", word)
	}
	limit := 1
	if len(strings.TrimLeft(word, "-")) > 5 {
		limit = 2
	}
	var similar []string
	for _, name := range names {
		if editDistance(word, name) <= limit {
			similar = append(similar, name)
		}
	}
	if len(similar) == 0 {
		return ""
	}
	slices.Sort(similar)
	return fmt.Sprintf("; did you mean %s?", strings.Join(similar, " or "))
}

// editDistance returns the edit distance of a and b: the number of letters that
// were omitted, added, replaced or swapped with the next letter.
func editDistance(a, b string) int {
	// The rows of the table for a[:i-2], a[:i-1] and a[:i] against all prefixes of
	// b.
	var older, old []int
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		older = old
		old = row
		row = make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			row[j] = min(old[j]+1, row[j-1]+1, old[j-1]+1)
			if a[i-1] == b[j-1] {
				row[j] = old[j-1]
			} else if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], older[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
