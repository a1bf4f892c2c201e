package render

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

func TestHelpListsHelpers(t *testing.T) {
	withoutTitles := regexp.MustCompile(`(?m)^ {4}\w+`).ReplaceAllString(funcsHelp, "")
	listed := slices.Sorted(strings.FieldsSeq(withoutTitles))
	if got := slices.Sorted(maps.Keys(helpers())); !slices.Equal(got, listed) {
		t.Errorf("templates have %q, but the help lists %q", got, listed)
	}
}

func TestHelpers(t *testing.T) {
	const (
		value = `{"n":10,"id":1234567890123456789,"f":1.5,"zero":0,"null":null,"list":[2,1,"<",{"a":1}],"o":{"d":4,"c":3,"b":2,"a":1}}`
		fails = "an error"
	)
	for _, c := range []struct{ text, want string }{
		{`{{"a-b\n" | trim | upper | replace "-" "_" | quote}}`, `"A_B"`},
		{`{{split "," "b,a"}} {{"b,a" | split "," | sortAlpha | join " "}}`, `["b","a"] a b`},
		{`{{join "," .list}} {{quote .zero}} {{toString .id}}`, `2,1,<,{"a":1} "0" 1234567890123456789`},
		{`{{has 1 .list}} {{has "1" .list}} {{without .list 1 "<"}}`, `true false [2,{"a":1}]`},
		{`{{keys .o}} {{values .o}} {{pick .o "a"}} {{dig "o" "x" 7 .}}`, `["a","b","c","d"] [1,2,3,4] {"a":1} 7`},
		{`{{toJson .list}} {{(fromJson "[1.10]") | first}} {{dict "id" .id | toJson}}`, `[2,1,"<",{"a":1}] 1.10 {"id":1234567890123456789}`},
		{`{{add .id 1}} {{mul "4\n" .n 2}} {{sub 1 .n}} {{div .n 3}} {{mod .n 3}} {{min .n .zero}} {{max 1 .n 2}}`, "1234567890123456790 80 -9 3 1 0 10"},
		{`{{gt (int "11\n") .n}} {{range until (int "2")}}{{.}}{{end}} {{until 2}}`, "true 01 [0,1]"},
		{`{{index . "none" | default 5}} {{.n | default 5}} {{parseBool "false\n"}}`, "5 10 false"},
		{`{{"é" | b64enc | b64dec}} {{slice "abc" 1}}`, "é bc"},
		{`{{until -2}} {{until 0}} {{repeat 2 "ab"}}{{indent 1 "\na"}}{{nindent 2 "b\n"}}`, "[0,-1] [] abab \n a\n  b\n  "},
		{`{{list 1 "1" 1 .o .n .o .n | uniq | len}} {{.zero | default 5}} {{toJson .zero}}`, "4 5 0"},
		{`{{range .null}}a{{else}}b{{end}}{{range -1}}c{{end}}{{$x := 1}}{{$x = .null}}{{or $x 2}}`, "b2"},
		{`{{len .n}} {{len .f}} {{len .zero}} {{len "é"}} {{len .list}} {{len .o}}`, "2 3 0 2 4 4"},
		{`{{len .null}}`, fails},
		{`{{len 1}}`, fails},
		{`{{first .n}}`, fails},
		{`{{reverse .n}}`, fails},
		{`{{index .n 0}}`, fails},
		{`{{range .n}}{{end}}`, fails},
		{`{{keys .list}}`, fails},
		{`{{dig "null" "x" 7 .}}`, fails},
		{`{{dig "n" "x" 7 .}}`, fails},
		{`{{int "ten"}}`, fails},
		{`{{add .f 1}}`, fails},
		{`{{add 1 .null}}`, fails},
		{`{{mul .id .id}}`, fails},
		{`{{div 1 .zero}}`, fails},
		{`{{b64dec "!"}}`, fails},
		{`{{quote .null}}`, fails},
		{`{{join "," .n}}`, fails},
		{`{{join "," (list 1 .null 2)}}`, fails},
		{`{{first (list)}}`, fails},
		{`{{regexMatch "(" ""}}`, fails},
		{`{{fromJson "{"}}`, fails},
		{`{{parseBool "maybe"}}`, fails},
	} {
		got, err := evaluate(t, fmt.Sprintf("{{with json %q}}%s{{end}}", value, c.text))
		if err != nil {
			got = []byte(fails)
		}
		if string(got) != c.want {
			t.Errorf("%s = %s, %v; want %s", c.text, got, err, c.want)
		}
	}
	for _, name := range []string{"now", "date", "ago", "randInt", "getHostByName"} {
		if _, _, err := parseTemplate("t", "{{"+name+"}}"); err == nil {
			t.Errorf("templates have the function %s", name)
		}
	}
}

// saveTemplate returns the name of a new template, and one for its result.
func saveTemplate(t *testing.T, text string) (template, result string) {
	t.Helper()
	template = filepath.Join(t.TempDir(), "t")
	if err := os.WriteFile(template, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return template, template + ".out"
}

// TestMissingFilesAreFollowed checks that the result changes when a file appears or disappears.
func TestMissingFilesAreFollowed(t *testing.T) {
	t.Setenv("ZONE", "eu")
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		template, result := saveTemplate(t, `{{env "ZONE"}} {{getOr "/a" 5}} {{exists "/b"}} {{exists "/a/below"}}`)
		n.Start(t, "render", template, result)
		awaitText(t, result, "eu 5 false false")
		n.Write(t, "/a", "")
		awaitText(t, result, "eu  false false")
		n.Write(t, "/b", "x")
		awaitText(t, result, "eu  true false")
		n.Do("", "del", "/a")
		awaitText(t, result, "eu 5 true false")

		n.Write(t, "/dir/x", "")
		for _, text := range []string{`{{exists "/dir"}}`, `{{getOr "/dir" ""}}`, `{{getOr "a" ""}}`} {
			template, result := saveTemplate(t, text)
			clitest.Step{Line: "render --once " + template + " " + result, Status: 2}.On(t, n)
		}
	})
}

// A shell reads each value back unchanged.
func TestShellQuote(t *testing.T) {
	for _, value := range []string{"", "pa$word", "it's \"`id`\" $(id) \\ ! *", "two\nlines\n", "\xff\r"} {
		line, err := evaluate(t, fmt.Sprintf("V={{shellQuote %q}}", value))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := exec.Command("sh", "-c", string(line)+`; printf %s "$V"`).Output(); err != nil || string(got) != value {
			t.Errorf("%s gives %q, %v; want %q", line, got, err, value)
		}
	}
	if _, err := evaluate(t, `{{shellQuote "a\x00b"}}`); err == nil {
		t.Error("a value with a NUL byte was accepted")
	}
}
