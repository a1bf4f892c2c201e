package main

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/server/boot"
)

// TestDirectoryForGlob gives the directory /app to each verb and flag whose help
// mentions a glob. It must mean the files below /app, or fail with the right glob.
func TestDirectoryForGlob(t *testing.T) {
	refused := func(status int, line string) step {
		return step{line: line, status: status, stderr: `.* use '/app/\*\*'\n`}
	}
	denied := func(line string) step { return step{line: line, status: cli.StatusError, stderr: `.*denied.*`} }
	rows := map[string][]step{
		"dump":       {refused(cli.StatusNoFile, "dump /app"), refused(cli.StatusError, "dump --follow /app")},
		"revert":     {refused(cli.StatusNoFile, "revert /app --to 11")},
		"render":     {refused(cli.StatusError, "render --once template out")},
		"access can": {refused(cli.StatusError, "access can old read /app")},
		"access add --read": {
			refused(cli.StatusError, "access add new --read /app"),
			refused(cli.StatusError, "set /ctl/access/new 'read /app'"),
			{line: "access apply rules --yes", status: cli.StatusError, stderr: `.* use '/app/\*\*'.*`},
			{line: "access add both --read /app --write '/app/**' --read /app/db/password"},
			// A right from before /app was a directory neither grows nor blocks the rule.
			{line: "access add old --read /other"},
			{line: "-a old.key get /app/db/password", status: cli.StatusError, stderr: `.*denied.* needs '/app/\*\*'\n`},
		},
		"access add --write": {refused(cli.StatusError, "access add new --write /app --read '/**'")},
		"access add --except": {
			{line: "access add page --write '/**' --except /app --out page.key"},
			{line: "access show page", stdout: `.*except /app\nexcept /app/\*\*\n.*`}, // for older nodes
			denied("-a page.key get /app/db/password"),
			{line: "access add hand --out hand.key"},
			{line: "set /ctl/access/hand --file hand"},
			denied("-a hand.key get /app/db/password"), denied("-a hand.key set /app/new x"), denied("-a hand.key ls /app/db"),
			denied("-a hand.key get /team/a/secret/key"),
			{line: "-a hand.key find '/??**'", stdout: `/apple\n(/ctl/[^\n]*\n)*`},
		},
	}
	mentions := func(text string) bool { return strings.Contains(strings.ToLower(text), "glob") }
	verbs := verbsWhere(func(cmd *cobra.Command) bool { return mentions(cmd.Use + cmd.Long) })
	for _, name := range verbs {
		if strings.HasPrefix(allVerbs()[name].Use, name+" GLOB") && rows[name] == nil {
			rows[name] = []step{refused(cli.StatusError, name+" /app --timeout 1s"), refused(cli.StatusError, name+" /app/ --timeout 1s")}
		}
	}
	subjects := append(verbs, flagsWhere(func(f *pflag.Flag) bool { return mentions(f.Usage) })...)
	checkCovered(t, subjects, slices.Collect(maps.Keys(rows)), map[string]string{
		"its glob comes from dump --follow":               "load",
		"it takes names of locks, which no directory has": "access add --lock",
	})

	withKeys(t, func(c *boot.Config) { c.Volatile = []string{"/app"} }, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/apple", "")
		step{line: "access add old --read /app --out old.key"}.on(t, n)
		n.Write(t, "/app/db/password", "x")
		n.Write(t, "/team/a/secret/key", "x")
		saveAs(t, "template", `{{range find "/app"}}{{end}}`)
		saveAs(t, "rules/new", "read /app\n")
		for _, name := range slices.Sorted(maps.Keys(rows)) {
			for _, s := range rows[name] {
				if strings.HasSuffix(s.line, "--file hand") {
					saveAs(t, "hand", n.Do("", "access", "show", "hand").Stdout.String()+"write /**\nexcept /app\nexcept /team/*/secret\n")
				}
				s.on(t, n)
			}
		}
		step{line: "status", stdout: `.*--volatile /app has no effect.* use '/app/\*\*'.*`}.on(t, n)
	})
}
