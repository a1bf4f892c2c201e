package render

import (
	"strings"
	"testing"
)

// TestPipeWarnings executes the spelling that each warning advises.
func TestPipeWarnings(t *testing.T) {
	for text, want := range map[string]string{
		`{{"a.b" | upper | regexReplaceAll "[.]" "_"}}`:  "A_B",
		`{{"a,b" | regexSplit ","}}`:                     `["a","b"]`,
		`{{"a,b" | regexFindAll "\\w" 1}}`:               `["a"]`,
		`{{$n := 5 | sub 1}}`:                            "4",
		`{{if 5 | gt 1}}{{end}}`:                         "true",
		`{{with 1}}{{else}}{{print (6 | div 2)}}{{end}}`: "3",
		`{{block "b" 7 | mod 4}}{{end}}`:                 "3",
		`{{define "d"}}{{list 1 | append 2}}{{end}}`:     "[1,2]",
		`{{range list 1 2 | without 1}}{{end}}`:          "[2]",
		`{{range split (print "a,b") ","}}{{end}}`:       `["a","b"]`,
		`{{contains (print "ab") "a" | not}}`:            "true",
		`{{trimSuffix (print "a.b") ".b"}}`:              "a",
		`{{(dict "a" 1 "b" 2 | pick "a").a}}`:            `{"a":1}`,
	} {
		_, warnings, err := parseTemplate("t", text)
		if err != nil || len(warnings) != 1 || !strings.HasPrefix(warnings[0], "t:1:") {
			t.Fatalf("%s: warnings %q, %v", text, warnings, err)
		}
		_, advice, _ := strings.Cut(warnings[0], "you probably want ")
		if got, err := evaluate(t, advice); err != nil || string(got) != want {
			t.Errorf("%s: %s = %s, %v; want %s", text, advice, got, err, want)
		}
	}
}

func TestWhichPipesWarn(t *testing.T) {
	for text, want := range map[string]int{
		`{{"/a" | getOr 5}} {{"/a" | getOr "x"}}`:               2,
		`{{env "A" | getOr "/a"}} {{env "A" | getOr .Path}}`:    0,
		`{{sub 5 1 | add 1}} {{2 | regexSplit "," .Value}}`:     0,
		`{{"a" | hasKey .Meta}} {{1 | append (list)}}`:          0,
		`{{list 1 | len | lt 0}} {{len "a" | ge 0}}`:            0,
		`{{list 1 | len | gt 0}} {{1 | lt 0}}`:                  2,
		`{{split "," "a,b"}} {{contains .Name .Value}}`:         0,
		`{{template "t"}} {{regexReplaceAll "a" . "b" | trim}}`: 0,
	} {
		if _, warnings, err := parseTemplate("t", text); err != nil || len(warnings) != want {
			t.Errorf("%s: warnings %q, %v; want %d", text, warnings, err, want)
		}
	}
}
