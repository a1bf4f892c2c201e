package render

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// evaluate executes a template that doesn't read the store.
func evaluate(t *testing.T, text string) ([]byte, error) {
	t.Helper()
	tmpl, _, err := parseTemplate("t", text)
	if err != nil {
		t.Fatal(err)
	}
	return (&execution{ctx: t.Context()}).text(tmpl)
}

// renderOnce returns the result of a template, and what render prints on stderr.
func renderOnce(t *testing.T, n *clitest.Node, text string) (result, stderr string) {
	t.Helper()
	template, file := saveTemplate(t, text)
	inv := n.Do("", "render", "--once", template, file)
	got, _ := os.ReadFile(file) // missing after an error
	return string(got), inv.Stderr.String()
}

func awaitText(t *testing.T, file, want string) {
	t.Helper()
	poll.Until(t, want, func() bool {
		got, _ := os.ReadFile(file)
		return string(got) == want
	})
}

func TestStoreFunctions(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/d/a/x", "1")
		n.Write(t, "/d/a-b", "né")
		n.Write(t, "/service/web/1", `{"v":1,"addr":"h:1","meta":{"zone":"a"}}`)
		n.Write(t, "/service/web/2", `{"v":1,"addr":"h:2"}`)
		n.Write(t, "/service/web-2/1", `{"v":1,"addr":"h:1"}`)
		n.Write(t, "/service/junk/1", "no instance")
		each := func(text string) string { return `{{range service "web"}}` + text + ";{{end}}" }
		for _, c := range []struct{ text, want, stderr string }{
			{`{{ls "/d"}} {{lsdir "/d/"}} {{ls "/none"}} {{ls "/" | has "d"}}`, `["a","a-b"] ["a"] [] true`, ""},
			{`{{ls "/d/*"}}`, "", "for a glob, use find"},
			{`{{ls "/d/a-b"}}`, "", "not a directory"},
			{`{{services}}`, `["web","web-2"]`, ""},
			{`{{find "/d/a" | values}} {{find "/d/a/" | values}} {{find "/d/a/x" | values}}`, `["1"] ["1"] ["1"]`, ""},
			{`{{find "/d/a" | toJson}}`, `[{"Path":"/d/a/x","Name":"x","Value":"1"}]`, ""},
			{`{{find "/d" | toString}} {{find "/none" | toString}}`, "[{/d/a-b a-b né} {/d/a/x x 1}] []", ""},
			{`{{service "web" | toString}}`, "[{h:1 h 1 map[zone:a]} {h:2 h 2 map[]}]", ""},
			{`{{find "/d"}}`, "", fileFields},
			{`{{range find "/d"}}{{.}}{{end}}`, "", fileFields},
			{`{{find "/d" | join ","}}`, "", fileFields},
			{`{{service "web"}}`, "", instanceFields},
			{each(`{{printf "%v" .}}`), "", instanceFields},
			{each(`{{hasKey .Meta "zone"}} {{dig "zone" "-" .Meta}} {{index .Meta "zone"}}`), "true a a;false - ;", ""},
			{each(`{{keys .Meta | join ""}}{{values .Meta}}{{pick .Meta "zone"}}{{omit .Meta "zone"}}`), `zone["a"]{"zone":"a"}{};[]{}{};`, ""},
			{`{{get "/d/a-b" | trunc 1}} {{get "/d/a-b" | substr 1 3}}`, "n é", ""},
			{`{{get "/d/a-b" | trunc 2}}`, "n\xc3", "cut through a character"},
			{`{{get "/d/a-b" | substr 2 3}}`, "\xa9", "cut through a character"},
			{`{{get "/d/a/x" | sub 3}}`, "2", `you probably want {{sub (get "/d/a/x") 3}}`},
		} {
			got, stderr := renderOnce(t, n, c.text)
			if got != c.want || !strings.Contains(stderr, c.stderr) || (stderr == "") != (c.stderr == "") {
				t.Errorf("%s = %q, stderr %q; want %q, %q", c.text, got, stderr, c.want, c.stderr)
			}
		}
	})
}

func TestDirectoryThatStartsEmpty(t *testing.T) {
	const record = `{"v":1,"addr":"h:1"}`
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for _, list := range []string{`find "/service"`, `ls "/service"`, `lsdir "/service"`, `services`} {
			template, result := saveTemplate(t, "{{"+list+" | len}}")
			render := n.Start(t, "render", template, result)
			awaitText(t, result, "0")
			n.Write(t, "/service/web/1", record)
			awaitText(t, result, "1")
			n.Do("", "del", "/service/web/1")
			awaitText(t, result, "0")
			render.End(t)
		}
		template, result := saveTemplate(t, `{{exists "/app"}}`)
		render := n.Start(t, "render", template, result)
		awaitText(t, result, "false")
		n.Write(t, "/app/a", "")
		poll.Until(t, "the error", func() bool { return strings.Contains(render.Stderr.String(), "/app: is a directory") })
	})
}

// TestDefaultHint checks that a member that is missing or null leads to the hint, and that the
// hint works for both.
func TestDefaultHint(t *testing.T) {
	for _, value := range []string{`{}`, `{"port":null}`} {
		execute := func(text string) ([]byte, error) {
			return evaluate(t, fmt.Sprintf("{{$c := json %q}}%s", value, text))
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
		got, err := evaluate(t, fmt.Sprintf("{{with json %q}}%s{{end}}", value, c.text))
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
