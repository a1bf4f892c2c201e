package access

import (
	"strings"
	"testing"
)

func TestNarrow(t *testing.T) {
	parse := func(lines string) *Rule {
		r, err := Parse("a", strings.ReplaceAll(lines, ", ", "\n"))
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	const all = "read /a/*x?, write /b/**, except /**/*.key, except /b/s, lock deploy/**, limit 5/s"
	for _, row := range []struct{ rule, other, want, withdrawn string }{
		{all, all, all, ""},
		{all, "admin", all, ""},
		{"admin", "admin", "admin", ""},
		{"admin", all, all, "admin, access to /**/*.key, access to /b/s, requests beyond 5/s"},
		{"read /a/b/**", "write /a/**", "read /a/b/**", ""},
		{"write /a/**", "read /**", "read /a/**", "write /a/**"},
		{"write /a/**", "write /a/b/**, write /c", "write /a/b/**", "write /a/**"},
		{"read /a/**", "write /a/b", "read /a/b", "read /a/**"},
		{"read /a/*/x", "read /a/b/*", "", "read /a/*/x"},
		{"read /a/**, except /a/s", "read /a/**", "read /a/**, except /a/s", ""},
		{"read /a/**, except /a/s", "read /a/**, except /a/s/t", "read /a/**, except /a/s", ""},
		{"read /a/**, except /a/s/t", "read /a/**, except /a/s", "read /a/**, except /a/s/t, except /a/s", "access to /a/s"},
		{"lock a, lock b", "lock b", "lock b", "lock a"},
		{"lock a/b", "lock a", "session", "lock a/b"},
		{"lock a/**", "lock a/b", "lock a/b", "lock a/**"},
		{"lock a", "write /**", "lock a", ""},
		{"lock a", "write /**, except /lock", "session, except /lock", "lock a, access to /lock"},
		{"write /**", "lock a", "lock a", "write /**"},
		{"session", "read /a", "", "session"},
		{"limit 5/s", "limit 9/s", "limit 5/s", ""},
	} {
		r := parse(row.rule)
		withdrawn := strings.Join(r.Narrow(parse(row.other)), ", ")
		if r.Text() != parse(row.want).Text() || withdrawn != row.withdrawn {
			t.Errorf("%q within %q: got %q without %q, want %q without %q", row.rule, row.other, r.Text(), withdrawn, row.want, row.withdrawn)
		}
	}
}
