package version

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestString(t *testing.T) {
	const commit = "0123456789abcdef0123456789abcdef01234567"
	checkout := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: commit}, {Key: "vcs.modified", Value: modified}}
	}
	for _, c := range []struct {
		name, module   string
		settings       []debug.BuildSetting
		suffix, commit string
	}{
		{"checkout", "v0.0.0-20270102030405-0123456789ab", checkout("false"), "+0123456789ab", commit},
		{"changed checkout", "v0.0.0-20270102030405-0123456789ab+dirty", checkout("true"), "+0123456789ab.dirty", commit},
		{"checkout of a tag", "v9.9.9", checkout("false"), "+0123456789ab", commit},
		{"checkout without a commit", "(devel)", checkout("true")[1:], "", ""},
		{"-buildvcs=false", "(devel)", nil, "", ""},
		{"go install", "v0.0.0-20270102030405-0123456789ab", nil, "+0123456789ab", commit[:12]},
		{"go install after a tag", "v9.9.10-0.20270102030405-0123456789ab", nil, "+0123456789ab", commit[:12]},
		{"go install of a tag", "v9.9.9", nil, "", ""},
	} {
		b := buildOf(&debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings})
		if want := "v" + Number + c.suffix; b.String() != want || b.Commit != c.commit {
			t.Errorf("%s: %s with commit %q, want %s with %q", c.name, b, b.Commit, want, c.commit)
		}
	}
}

func TestClientsHaveTheNumber(t *testing.T) {
	for file, want := range map[string]string{
		"package.json":                      `"version": "` + Number + `"`,
		"clients/js/doozer.js":              `VERSION = '` + Number + `'`,
		"clients/js/doozer.cjs":             `VERSION = '` + Number + `'`,
		"clients/python/doozer/__init__.py": `__version__ = "` + Number + `"`,
	} {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %s: run make version", file, want)
		}
	}
}
