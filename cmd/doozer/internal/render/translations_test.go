package render

import (
	"cmp"
	"os"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// translation has another tool's result for a row of the manual's table. The results are from
// consul-template's docs/templating-language.md and confd's docs/templates.md. For empty values
// and the order of lists, they are from consul-template's template/funcs.go and confd's memkv.
type translation struct {
	value string // of $s, the file /a and the variable X; or missing
	each  string // if not empty, the body of a range over the result
	want  string // the results of the row's calls, separated by spaces
}

const missing = "(missing)"

// translations has the first two cells of each row as its keys.
var translations = map[string][]translation{
	`key "a" | getv "/a"`:         {{value: "15", want: "15"}},
	`keyOrDefault "a" "5" |`:      {{value: "0", want: "0"}, {value: missing, want: "5"}, {value: "", want: "5"}},
	`| getv "/a" "5"`:             {{value: "0", want: "0"}, {value: missing, want: "5"}, {value: "", want: ""}},
	`keyExists "a" | exists "/a"`: {{value: "", want: "true"}, {value: missing, want: "false"}},
	`ls "d" | gets "/d/*"`: {
		{each: `{{.Path | trimPrefix "/d/"}}:{{.Value}};`, want: "max:9;min:5;"},
		{each: `{{.Path}};`, want: "/d/max;/d/min;"},
	},
	`| getvs "/d/*"`:        {{each: "server {{.}};", want: "server 5;server 9;"}},
	`| ls "/d", lsdir "/d"`: {{each: "{{.}};", want: "max;min;nested; nested;"}},
	`tree "d" |`:            {{each: `{{.Path | trimPrefix "/d/"}}:{{.Value}};`, want: "max:9;min:5;nested/config/value:v;"}},
	`service "web" |`:       {{each: "{{.Host}} {{.Port}}", want: "10.5.2.45 2492"}},
	`services |`:            {{each: "{{.}};", want: "web;"}},
	`env "X" | getenv "X"`:  {{value: "x", want: "x"}, {value: missing, want: ""}},

	`envOrDefault "X" "y" | getenv "X" "y"`: {{value: "x", want: "x"}, {value: missing, want: "y"}},
	`parseJSON $s | json $s, jsonArray $s`: {
		{value: `{"user":{"name":"Fido"}}`, each: "{{.name}}", want: "Fido"},
		{value: `["a", "b", 3]`, each: "{{.}};", want: "a;b;3;"},
	},
	`toJSON $list, toJSONPretty $list |`: {{value: "a,b", want: `["a","b"] ` + "[\n  \"a\",\n  \"b\"\n]"}},

	`split "," $s |`: {{value: "a, b\n", want: `["a"," b"]`}, {value: "", want: "[]"}},
	`| split $s ","`: {{value: "a,,b\n", want: `["a","","b\n"]`}, {value: "", want: `[""]`}},

	`join "," $list | join $list ","`:                   {{value: "a,b", want: "a,b"}},
	`replaceAll "-" "_" $s | replace $s "-" "_" -1`:     {{value: "a-b-c", want: "a_b_c"}},
	`regexReplaceAll "a+" "b" $s |`:                     {{value: "xaaya", want: "xbyb"}},
	`trimSpace $s |`:                                    {{value: "\t a b\n", want: "a b"}},
	`toUpper $s, toLower $s | the same`:                 {{value: "Value", want: "VALUE value"}},
	`contains "x" $list |`:                              {{value: "a,x", want: "true"}, {value: "ax", want: "false"}},
	`| contains $s "x", trimSuffix $s "x"`:              {{value: "ax", want: "true a"}, {value: "", want: "false "}},
	`base64Encode $s, base64Decode $s | the same`:       {{value: "aGVsbG8=", want: "YUdWc2JHOD0= hello"}},
	`parseInt $s, parseBool $b | atoi $s, parseBool $b`: {{value: "010", want: "10 true"}},
	`add 1 2, subtract 1 5 |`:                           {{want: "3 4"}},
	`loop 3 |`:                                          {{each: "{{.}};", want: "0;1;2;"}},
}

// template returns a template that makes the calls in a cell of doozer's column.
func (c translation) template(cell string) string {
	calls := strings.Split(strings.ReplaceAll(cell, `\|`, "|"), ", ")
	for i, call := range calls {
		calls[i] = "{{" + call + "}}"
		if c.each != "" {
			calls[i] = "{{range " + call + "}}" + c.each + "{{end}}"
		}
	}
	return `{{$s := env "X"}}{{$list := split "," $s}}{{$b := "true"}}` + strings.Join(calls, " ")
}

func TestTranslations(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/reference/templates.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(manual), "| consul-template | confd | doozer |\n|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := strings.Split(strings.ReplaceAll(table, "`", ""), "\n")
	if len(rows) != len(translations) {
		t.Fatalf("the table has %d rows, want %d", len(rows), len(translations))
	}
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/d/max", "9")
		n.Write(t, "/d/min", "5")
		n.Write(t, "/d/nested/config/value", "v")
		n.Write(t, "/service/web/1", `{"v":1,"addr":"10.5.2.45:2492"}`)
		for _, row := range rows {
			cells := strings.SplitN(strings.TrimSuffix(row, "|"), "|", 4)
			theirs := strings.TrimSpace(cells[1] + "|" + cells[2])
			if translations[theirs] == nil {
				t.Errorf("translations lacks %s", theirs)
			}
			for _, c := range translations[theirs] {
				if c.value == missing {
					t.Setenv("X", "")
					n.Do("", "del", "/a")
				} else {
					t.Setenv("X", c.value)
					n.Write(t, "/a", c.value)
				}
				if got, stderr := renderOnce(t, n, c.template(cells[3])); got != c.want || stderr != "" {
					t.Errorf("%s with %q: got %q, want %q", row, c.value, cmp.Or(stderr, got), c.want)
				}
			}
		}
	})
}
