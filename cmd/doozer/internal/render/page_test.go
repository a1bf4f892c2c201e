package render

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// TestDefaultHint checks that a member that is missing or null leads to the hint, and that the
// hint works for both.
func TestDefaultHint(t *testing.T) {
	for _, value := range []string{`{}`, `{"port":null}`} {
		execute := func(text string) ([]byte, error) {
			tmpl, err := parseTemplate("t", fmt.Sprintf("{{$c := json %q}}%s", value, text))
			if err != nil {
				t.Fatal(err)
			}
			return new(page).text(tmpl)
		}
		if _, err := execute("{{$c.port}}"); err == nil || !strings.HasSuffix(err.Error(), defaultHint) {
			t.Errorf("%s: error %v, want the hint", value, err)
		}
		const want = "give a default like 80, or test it like "
		if got, err := execute(defaultHint + "set{{end}}"); err != nil || string(got) != want {
			t.Errorf("%s: the hint gives %q, %v; want %q", value, got, err, want)
		}
	}
}

func TestValuesPassUnchanged(t *testing.T) {
	const (
		value = `{"n":10485760,"id":1234567890123456789,"v":1.10,"zero":0.0,"null":null,"list":[1e3,"<",null]}`
		fails = "an error"
	)
	for _, c := range []struct{ text, want string }{
		{`{{.n}} {{.id}} {{.v}} {{.zero}}`, "10485760 1234567890123456789 1.10 0.0"},
		{`{{.list}} {{index .list 0}}`, `[1e3,"<",null] 1e3`},
		{`{{printf "%d %.0f %.3f %s" .n .id .v "%!"}}`, "10485760 1234567890123456789 1.100 %!"},
		{`{{if .zero}}a{{end}}{{if .n}}b{{end}}{{if .null}}c{{end}}`, "b"},
		{`{{gt .n 9.0}} {{eq .v 2 1.1}} {{le .v .v}} {{lt "a" "b"}} {{eq .null nil}}`, "true true true true true"},
		{`{{eq .id 1234567890123456788}} {{ne .zero 0}} {{ge .v .n}} {{eq true false}}`, "false false false false"},
		{`{{$x := .null}}{{or $x (index . "none") 5}}`, "5"},
		{`{{"<no value>"}}`, "<no value>"},
		{`{{eq .n "a"}}`, fails},
		{`{{.none}}`, fails},
		{`{{.null}}`, fails},
		{`{{$}}`, fails},
		{`{{index . "none"}}`, fails},
		{`{{range .list}}{{if .}}{{else}}{{.}}{{end}}{{end}}`, fails},
		{`{{block "b" .}}{{.null}}{{end}}`, fails},
		{`{{print .null}}`, fails},
		{`{{.null | urlquery}}`, fails},
		{`{{printf "%v" .null}}`, fails},
		{`{{printf "%s:%s" "host"}}`, fails},
		{`{{printf "%d" .v}}`, fails},
		{`{{json "1 2"}}`, fails},
		{`{{json "\"\xff\""}}`, fails},
	} {
		tmpl, err := parseTemplate("t", fmt.Sprintf("{{with json %q}}%s{{end}}", value, c.text))
		if err != nil {
			t.Fatal(err)
		}
		got, err := new(page).text(tmpl)
		if err != nil {
			got = []byte(fails)
		}
		if string(got) != c.want {
			t.Errorf("%s = %s, %v; want %s", c.text, got, err, c.want)
		}
	}
}

func TestTemplateIsNotOverwritten(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		name := filepath.Join(t.TempDir(), "t")
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(name, name+".link"); err != nil {
			t.Fatal(err)
		}
		for suffix, status := range map[string]int{"": cli.StatusUsage, ".link": cli.StatusUsage, ".out": cli.StatusDone} {
			clitest.Step{Line: "render --once " + name + " " + name + suffix, Status: status}.On(t, n)
		}
	})
}
