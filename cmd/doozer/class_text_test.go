package main

import (
	"encoding/binary"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// TestSavedText gives each verb and flag that reads a file the same text in the forms
// in which editors save it. The result must be the same.
func TestSavedText(t *testing.T) {
	const limits = "# é\n/a 1.5 GiB\n/b 500Mi\n/c 2G\n/d 2048 bytes\n/e 10MB\n"
	const stored = `# é\s+/a 1536MiB\s+/b 500MiB\s+/c 2GB\s+/d 2KiB\s+/e 10MB\s*`
	type use struct {
		text  string // of the file in/web
		steps []step
	}
	rows := map[string][]use{
		"load":   {{`{"path":"/a",` + "\n" + `"value":"é"}` + "\n", []step{{line: "load in/web"}, {line: "get /a", stdout: "é"}, {line: "del /a"}}}},
		"render": {{"{{- `é` -}}\n", []step{{line: "render --once in/web out"}, {line: "set /a --file out"}, {line: "get /a", stdout: "é"}, {line: "del /a"}}}},
		"txn": {
			{"# é\nset /a é\n", []step{{line: "txn in/web"}, {line: "get /a", stdout: "é"}, {line: "del /a"}}},
			{`{"do":[{"set":"/a","value":"é"}]}` + "\n", []step{{line: "txn --json in/web"}, {line: "get /a", stdout: "é"}, {line: "del /a"}}},
		},
		"access apply": {{"# é\nread /é\n", []step{
			{line: "access apply in --yes", stdout: `.*`}, {line: "access apply in"}, {line: "access can web read /é"}, {line: "access rm web"},
		}}},
		"set --file": {
			{limits, []step{{line: "set /ctl/cluster/limits --file in/web"}, {line: "get /ctl/cluster/limits", stdout: stored}}},
			{"# é\nread /é\n", []step{{line: "set /ctl/access/web --file in/web"}, {line: "access can web read /é"}, {line: "access rm web"}}},
			{"20000\n", []step{{line: "set /ctl/cluster/max-clients --file in/web"}, {line: "get /ctl/cluster/max-clients", stdout: `20000\s*`}}},
		},
		"add --file":   {{"read /é\n", []step{{line: "add /ctl/access/web --file in/web"}, {line: "access can web read /é"}, {line: "access rm web"}}}},
		"ring --words": {{"é\n\nb\n", []step{{line: "ring r stats --words in/web -o json", stdout: `.*"words":2,.*`}}}},
	}
	takesFile := regexp.MustCompile(`\b(FILE|DIR|TEMPLATE)\b`)
	checkCovered(t, slices.Concat(
		verbsWhere(func(cmd *cobra.Command) bool { return takesFile.MatchString(cmd.Use) }),
		flagsWhere(func(f *pflag.Flag) bool { return strings.Contains(f.Usage, "`file`") }),
	), slices.Collect(maps.Keys(rows)), map[string]string{
		"it writes the file":               "backup, archive, access add --out",
		"tests of package redis have them": "redis agent --auth-file, redis agent --sentinel-auth-file",
		"programs create certificates": `redis agent --tls-ca, redis agent --tls-cert, redis agent --tls-key,
			redis agent --sentinel-tls-ca, redis agent --sentinel-tls-cert, redis agent --sentinel-tls-key`,
	})
	crlf := func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		step{line: "ring r new"}.on(t, n)
		step{line: "ring r add a h:1"}.on(t, n)
		key, err := os.ReadFile(n.Cluster.KeyFile())
		if err != nil {
			t.Fatal(err)
		}
		rows["key files"] = []use{{string(key), []step{{line: "-a in/web rev"}}}}
		for form, save := range map[string]func(string) string{
			"no last line end": strings.TrimSpace,
			"mark, CR LF":      func(text string) string { return "\ufeff" + crlf(text) },
			"UTF-16LE, CR LF":  func(text string) string { return clitest.Saved(crlf(text), binary.LittleEndian, true) },
		} {
			for _, u := range slices.Concat(slices.Collect(maps.Values(rows))...) {
				saveAs(t, "in/web", save(u.text))
				for _, s := range u.steps {
					s.on(t, n)
				}
				if t.Failed() {
					t.Fatalf("with %.40q, saved as %s", u.text, form)
				}
			}
		}
		// Lines that end in CR are not one comment. The values of other files never change.
		step{line: "set /ctl/cluster/limits", stdin: strings.ReplaceAll(limits, "\n", "\r")}.on(t, n)
		step{line: "get /ctl/cluster/limits", stdout: stored}.on(t, n)
		step{line: "set /a", stdin: "\ufeffa\rb"}.on(t, n)
		step{line: "get /a", stdout: "\ufeffa\rb"}.on(t, n)
	})
}
