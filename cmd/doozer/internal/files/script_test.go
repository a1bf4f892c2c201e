package files

import (
	"encoding/base64"
	"encoding/binary"
	"reflect"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

func TestParseScript(t *testing.T) {
	tests := []struct {
		script string
		want   client.Txn
	}{
		{"set /a b", client.Txn{Do: []client.Op{client.SetOp("/a", []byte("b"))}}},
		{"set /a  b c \n", client.Txn{Do: []client.Op{client.SetOp("/a", []byte(" b c "))}}},
		{"set /a\n", client.Txn{Do: []client.Op{client.SetOp("/a", []byte(""))}}},
		{"set /a \n", client.Txn{Do: []client.Op{client.SetOp("/a", []byte(""))}}},
		{"set /a \xff\x00\n", client.Txn{Do: []client.Op{client.SetOp("/a", []byte("\xff\x00"))}}},
		{"set64 /a AAE=\n", client.Txn{Do: []client.Op{client.SetOp("/a", []byte{0, 1})}}},
		{`set "/a b" c`, client.Txn{Do: []client.Op{client.SetOp("/a b", []byte("c"))}}},
		{`set "/a" "c"`, client.Txn{Do: []client.Op{client.SetOp("/a", []byte(`"c"`))}}},
		{`del "/a b"`, client.Txn{Do: []client.Op{client.DelOp("/a b")}}},
		{"# why\n\n  del /a\n", client.Txn{Do: []client.Op{client.DelOp("/a")}}},
		{"del /a\r\n", client.Txn{Do: []client.Op{client.DelOp("/a")}}},
		{"set /a 1\r\n\r\nset /b\r\nset64 /c AAE=\r\nset \"/d\" 4\r\ndel \"/e\"", client.Txn{Do: []client.Op{
			client.SetOp("/a", []byte("1")), client.SetOp("/b", []byte("")), client.SetOp("/c", []byte{0, 1}),
			client.SetOp("/d", []byte("4")), client.DelOp("/e"),
		}}},
		{"# mixed\r\nset /a 1\r\nset /b 2\n", client.Txn{Do: []client.Op{client.SetOp("/a", []byte("1")), client.SetOp("/b", []byte("2"))}}},
		{"set /a x\ry", client.Txn{Do: []client.Op{client.SetOp("/a", []byte("x\ry"))}}},
		{"if /a missing\nif /b  rev 7\nif /c exists\ndel /b", client.Txn{
			If: []client.Cond{client.Missing("/a"), client.Unchanged("/b", 7), client.Exists("/c")},
			Do: []client.Op{client.DelOp("/b")},
		}},
	}
	for _, tt := range tests {
		got, err := parseScript([]byte(tt.script), func(string) {})
		if err != nil {
			t.Errorf("parseScript(%q): %v", tt.script, err)
		} else if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("parseScript(%q) = %v, want %v", tt.script, got, tt.want)
		}
	}
}

func TestParseScriptRefuses(t *testing.T) {
	tests := []struct{ script, want string }{
		{"put /a b", `line 1: unknown word "put"`},
		{"set /a b\n\ndel", "line 3: missing path"},
		{"set", "line 1: missing path"},
		{"set /a 1\nset /b 2\r\n", "line 2: the value of /b ends in a carriage return"},
		{"set /a 1\rset /b 2\r", "ends in a carriage return"},
		{"# why\rif /a missing\nset /a 1", "line 1: the lines end in CR only"},
		{"set /a 1\rset /b 2", "the lines end in CR only"},
		{"set /a\tb", "/a is followed by a tab"},
		{"set /a\u00a0b", "/a is followed by a tab or a special space"},
		{`{"do": []}`, "use --json"},
		{"del /a b", "del takes a single path"},
		{"set64 /a ?", "not base64"},
		{`set "/a b`, "no closing quote"},
		{`set ""`, "the quoted path is empty"},
		{`set "/a"b`, "missing space"},
		{"if /a", "missing, exists, rev R or dir-rev R"},
		{"if /a rev", "missing, exists, rev R or dir-rev R"},
		{"if /a rev x", "must be a number"},
		{"if /a rev 0", "revs start at 1"},
		{"if /a missing please", "missing, exists, rev R or dir-rev R"},
	}
	for _, tt := range tests {
		if got, err := parseScript([]byte(tt.script), func(string) {}); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("parseScript(%q) = %v, %v; want an error with %q", tt.script, got, err, tt.want)
		}
	}
}

func TestParseJSON(t *testing.T) {
	got, err := parseJSON([]byte(`{"if": [{"path": "/a", "missing": true}, {"path": "/b", "rev": 12}, {"path": "/c", "exists": true}],
		"do": [{"set": "/a", "value": "x"}, {"set": "/c", "value_base64": "AAE="}, {"set": "/d", "value": ""}, {"del": "/b"}],
		"message": "why"}`), func(odd string) { t.Error(odd) })
	want := client.Txn{
		If: []client.Cond{client.Missing("/a"), client.Unchanged("/b", 12), client.Exists("/c")},
		Do: []client.Op{
			client.SetOp("/a", []byte("x")), client.SetOp("/c", []byte{0, 1}),
			client.SetOp("/d", []byte("")), client.DelOp("/b"),
		},
		Message: "why",
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

// A null may stand for an empty list, but also for a list that a program failed to
// find. So it is accepted with a warning.
func TestParseJSONNull(t *testing.T) {
	var warnings []string
	got, err := parseJSON([]byte(`{"if": null, "do": [{"del": "/a"}]}`), func(odd string) { warnings = append(warnings, odd) })
	if err != nil || len(got.If) != 0 || len(got.Do) != 1 || len(warnings) != 1 || !strings.HasPrefix(warnings[0], `"if" is null`) {
		t.Errorf("%v, %v, warnings %q", got, err, warnings)
	}
}

func TestParseJSONRefuses(t *testing.T) {
	tests := []struct{ in, want string }{
		{``, "empty"},
		{`[]`, "the input has to be an object, not an array"},
		{`{} {}`, "more than one object"},
		{"{\n\"do\": [,]}", "the input is not JSON: line 2: invalid character ','"},
		{"set /a x", "the input is not JSON: line 1"},
		{`{"iff": []}`, "unknown field"},
		{`{"if": [{"path": "/a"}]}`, "if[0]"},
		{`{"if": [{"path": "/a", "missing": true, "rev": 3}]}`, "if[0]"},
		{`{"if": [{"path": "/a", "rev": 0}]}`, "if[0]"},
		{`{"if": [{"path": "/a", "exists": true, "missing": true}]}`, "if[0]"},
		{`{"do": [{}]}`, "do[0]"},
		{`{"do": [{"set": "/a"}]}`, `do[0]: /a has no value; an empty file is "value": ""`},
		{`{"do": [{"set": "/a", "value": null}]}`, "do[0]: /a has no value"},
		{`{"do": [{"set": "/a", "value_base64": null}]}`, "do[0]: /a has no value"},
		{`{"do": [{"set": null, "value": "x"}]}`, "do[0]"},
		{`{"if": [{"path": "/a", "rev": null}]}`, "if[0]"},
		{`{"do": [{"set": "/a", "value": 7}]}`, "do.0.value has to be a string, not a number"},
		{`{"do": [{"del": "/a"}], "if": [{"path": "/a", "missing": true}], "if": []}`, `"if" appears twice in the same object`},
		{`{"do": [{"set": "/a", "value": "1", "value": "2"}]}`, `"value" appears twice in the same object`},
		{`{"do": [{"set": "/a", "del": "/a"}]}`, "do[0]"},
		{`{"do": [{"del": "/a", "value": "x"}]}`, "del takes no value"},
		{`{"do": [{"set": "/a", "value": "x", "value_base64": ""}]}`, "either value or value_base64"},
		{`{"do": [{"set": "/a", "value_base64": "?"}]}`, "illegal base64"},
		{"{\"do\": [{\"set\": \"/a\", \"value\": \"\xff\"}]}", "not UTF-8"},
	}
	for _, tt := range tests {
		if got, err := parseJSON([]byte(tt.in), func(string) {}); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("parseJSON(%q) = %v, %v; want an error with %q", tt.in, got, err, tt.want)
		}
	}
}

// FuzzParseScript checks that no input makes the parser panic, and that a parsed
// value survives a second pass as set64.
func FuzzParseScript(f *testing.F) {
	for _, seed := range []string{"set /a b\n", `if "/a b" rev 7`, "set64 /a AAE=\ndel /b", "#", `set "`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		note := func(string) {}
		got, err := parseScript(script, note)
		if err != nil {
			return
		}
		for _, op := range got.Do {
			if op.Del || strings.ContainsAny(op.Path, "\" \t\r\n") || strings.TrimSpace(op.Path) != op.Path {
				continue
			}
			again, err := parseScript([]byte("set64 "+op.Path+" "+base64.StdEncoding.EncodeToString(op.Value)), note)
			if err != nil || len(again.Do) != 1 || again.Do[0].Path != op.Path || string(again.Do[0].Value) != string(op.Value) {
				t.Fatalf("%s %q: %v, %v", op.Path, op.Value, again, err)
			}
		}
	})
}

// A script has the same meaning in every encoding in which an editor may save it,
// unless it is rejected or causes a warning.
func TestSavedScripts(t *testing.T) {
	const clean = "# café\nif /a missing\nset /a café\nset64 /b AAE=\ndel /c\n"
	const crlf = "# café\r\nif /a missing\r\nset /a café\r\nset64 /b AAE=\r\ndel /c\r\n"
	for name, input := range map[string]string{
		"clean": clean, "CR LF": crlf, "without the last end": strings.TrimSuffix(crlf, "\r\n"),
		"mark": "\xef\xbb\xbf" + clean, "mark, CR LF": "\xef\xbb\xbf" + crlf,
		"UTF-16LE": clitest.EncodeUTF16(crlf, binary.LittleEndian, true), "UTF-16BE": clitest.EncodeUTF16(crlf, binary.BigEndian, true),
	} {
		text, err := cli.ReadText(strings.NewReader(input))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got, err := parseScript(text, func(odd string) { t.Errorf("%s: %s", name, odd) })
		if err != nil || len(got.If) != 1 || len(got.Do) != 3 || string(got.Do[0].Value) != "café" || got.Do[2].Path != "/c" {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	for input, want := range map[string]string{
		clitest.EncodeUTF16(clean, binary.LittleEndian, false): "UTF-16 without a byte-order mark",
		clitest.EncodeUTF16(clean, binary.BigEndian, false):    "UTF-16 without a byte-order mark",
		"\xff\xfe\x00\x00s\x00\x00\x00":                        "UTF-32",
		"\xff\xfes":                                            "truncated",
		"\xff\xfes\x00\x00\xd8":                                "invalid",
		"\x00\x00\xfe\xff\x00\x00\x00s":                        "UTF-32",
	} {
		if _, err := cli.ReadText(strings.NewReader(input)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", input, err, want)
		}
	}
}

func TestOddValues(t *testing.T) {
	for script, want := range map[string]string{
		"set /a x":              "",
		"set /a caf\xe9":        "line 1: the value of /a is not UTF-8 and is written unchanged; check the encoding of the input",
		"\nset /a 5432 \n":      "line 2: the value of /a ends in a space, tab or NUL, which becomes part of the value",
		"  set /a x\t\ndel /b ": "line 1: the value of /a ends in a space, tab or NUL, which becomes part of the value",
		"set64 /a /w==":         "",
	} {
		var warnings []string
		if _, err := parseScript([]byte(script), func(s string) { warnings = append(warnings, s) }); err != nil || strings.Join(warnings, "\n") != want {
			t.Errorf("%q: warnings %q, %v; want %q", script, warnings, err, want)
		}
	}
}
