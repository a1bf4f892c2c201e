package cli

import (
	"strings"
	"testing"
)

func TestCheckText(t *testing.T) {
	const conflict = "a: 1\n<<<<<<< HEAD\nb: 2\n||||||| base\nb: 1\n=======\nb: 3\n>>>>>>> sale\n"
	for _, row := range []struct{ old, value, want string }{
		{"", conflict, "line 2 has a conflict marker"},
		{"", "\ufeff" + strings.ReplaceAll(conflict[5:], "\n", "\r\n"), "line 1 has a conflict marker"},
		{"", "Options\n=======\n>>>>>>> quoted\n<<<<<<< NOTE >>>>>>>\n", ""},
		{"{}", "{\n\"a\": 1,\n}\n", "line 3 is not valid JSON"},
		{"\ufeff [1]\r\n", "[1,\r\n2\r\n", "line 2 is not valid JSON"},
		{"{}", "", "line 1 is not valid JSON"},
		{"{}", "\ufeff{\"n\": 1e999}\r\n", ""},
		{"{}", "null", ""},
		{"12", "twelve", ""},
		{"[section]", "[other]", ""},
		{"{\"a\": {{ .A }}}", "{", ""},
	} {
		err := CheckText([]byte(row.old), []byte(row.value))
		if (err != nil) != (row.want != "") || err != nil && !strings.HasPrefix(err.Error(), row.want) {
			t.Errorf("%q in place of %q: %v, want %q", row.value, row.old, err, row.want)
		}
	}
}
