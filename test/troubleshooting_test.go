package test

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// TestTroubleshooting checks that docs/troubleshooting.md has a row with advice for every
// error code, exit status and alert, and no obsolete rows.
func TestTroubleshooting(t *testing.T) {
	// find returns the first group of each match in a file.
	find := func(file, pattern string) (found []string) {
		text, err := os.ReadFile("../" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
			found = append(found, m[1])
		}
		if len(found) == 0 {
			t.Fatalf("nothing in %s matches %s", file, pattern)
		}
		return found
	}
	const killed = "137" // the status that shells and Kubernetes report after SIGKILL
	for header, names := range map[string][]string{
		"code":      slices.Collect(maps.Keys(doozerpb.Code_value)),
		"`doozer`":  find("cmd/doozer/internal/cli/errors.go", `\tStatus\w+ += (\d+)`),
		"`doozerd`": append(find("cmd/doozerd/main.go", `\treturn (\d+)\n`), killed),
		"alert":     find("packaging/prometheus/alerts.yaml", `- alert: (\w+)`),
	} {
		table := find("docs/troubleshooting.md", `\| `+header+` \| first thing to do \|\n.*\n((?:\|.*\n)+)`)[0]
		rows := map[string]bool{"OK": true, "0": true} // success needs no advice
		for row := range strings.Lines(table) {
			name, advice, _ := strings.Cut(strings.Trim(row, "| \n"), " | ")
			rows[name] = advice != ""
			if !slices.Contains(names, name) {
				t.Errorf("the table %s has a row for %s, which does not exist", header, name)
			}
		}
		for _, name := range names {
			if !rows[name] {
				t.Errorf("the table %s has no advice for %s", header, name)
			}
		}
	}
}
