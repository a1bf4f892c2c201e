package main

import (
	"cmp"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/server/access"
)

// completeNames makes the shell complete the arguments and flags that name something in the
// store, or a format.
//
// Cobra never frees a flag that has a completion. So all of them are registered here, and not in
// the packages of the verbs, which the life test runs for weeks in one process.
func completeNames(env *cli.Env, root *cobra.Command) {
	base := func(f client.File) string { return path.Base(f.Path) }
	identities := env.CompleteName(access.Dir+"/*", base)
	nodes := env.CompleteName("/ctl/node/*/name", func(f client.File) string { return string(f.Value) })
	locks := env.CompleteName(lockqueue.ConfPath("**"), func(f client.File) string {
		return strings.TrimPrefix(path.Dir(f.Path), livestate.LockDir)
	})
	groups := env.CompleteName(failover.Paths("*").Conf(), func(f client.File) string { return path.Base(path.Dir(f.Path)) })
	servers := func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		group := cmp.Or(cmd.Flag("group").Value.String(), "*")
		return env.CompleteName(failover.Paths(group).Node("*"), base)(cmd, args, typed)
	}

	for verbs, complete := range map[string]cobra.CompletionFunc{
		"lock, locks, elect, run":            cli.CompleteArgs(1, locks),
		"cluster remove, cluster cancel":     cli.CompleteArgs(1, nodes),
		"cluster swap":                       cli.CompleteArgs(2, nodes),
		"access add, access show, access rm": cli.CompleteArgs(1, identities),
		"access can":                         env.CompletePathArgs(cli.CompleteArgs(1, identities)),
		"redis promote, redis remove":        cli.CompleteArgs(1, servers),
	} {
		for verb := range strings.SplitSeq(verbs, ", ") {
			find(root, verb).ValidArgsFunction = complete
		}
	}
	for verb, flags := range map[string]string{"access add": "read write except", "load": "under"} {
		for flag := range strings.FieldsSeq(flags) {
			_ = find(root, verb).RegisterFlagCompletionFunc(flag, env.CompletePath)
		}
	}
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"text", "json"}, cobra.ShellCompDirectiveNoFileComp))
	_ = find(root, "redis switch").RegisterFlagCompletionFunc("to", servers)
	for _, verb := range find(root, "redis").Commands() {
		_ = verb.RegisterFlagCompletionFunc("group", groups) // fails for demo, which has no group
	}
}

// find returns a verb that is known to exist.
func find(root *cobra.Command, verb string) *cobra.Command {
	cmd, _, _ := root.Find(strings.Fields(verb))
	return cmd
}
