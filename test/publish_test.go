package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/version"
)

func TestReleaseNotes(t *testing.T) {
	const older = "\n## 1.2.2 (2027-01-01)\n\nOlder.\n"
	for _, c := range []struct{ name, tag, entry, notes, problem string }{
		{
			name:  "all agree",
			tag:   "v1.2.3",
			entry: "## 1.2.3 (2027-01-02)\n\nSee [a](docs/a.md#b) and [c](#c).\n\n- [d](https://example.com/d)\n",
			notes: "See [a](https://host/o/r/blob/v1.2.3/docs/a.md#b) and [c](https://host/o/r/blob/v1.2.3/CHANGELOG.md#c).\n" +
				"\n- [d](https://example.com/d)\n",
		},
		{name: "another tag", tag: "v1.2.4", entry: "## 1.2.4 (2027-01-02)\n\nNew.\n", problem: "internal/version has 1.2.3"},
		{name: "no v", tag: "1.2.3", entry: "## 1.2.3 (2027-01-02)\n\nNew.\n", problem: "the tag is 1.2.3"},
		{name: "no entry", tag: "v1.2.3", problem: "is '## 1.2.2"},
		{name: "no date", tag: "v1.2.3", entry: "## 1.2.3\n\nNew.\n", problem: "YYYY-MM-DD"},
		{name: "later changes", tag: "v1.2.3", entry: "## Unreleased\n\n## 1.2.3 (2027-01-02)\n\nNew.\n", problem: "is '## Unreleased'"},
		{name: "empty entry", tag: "v1.2.3", entry: "## 1.2.3 (2027-01-02)\n", problem: "is empty"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tree := writeTree(t, map[string]string{
				"packaging/release-notes":     readPage(t, "packaging/release-notes"),
				"packaging/version":           readPage(t, "packaging/version"),
				"internal/version/version.go": `const Number = "1.2.3"`,
				"CHANGELOG.md":                "# Changelog\n\n" + c.entry + older,
			})
			cmd := exec.Command("bash", filepath.Join(tree, "packaging/release-notes"), c.tag, "https://host/o/r")
			var stderr strings.Builder
			cmd.Stderr = &stderr
			notes, err := cmd.Output()
			if string(notes) != c.notes {
				t.Errorf("the notes are %q, want %q", notes, c.notes)
			}
			if (err != nil) != (c.problem != "") || !strings.Contains(stderr.String(), c.problem) {
				t.Errorf("got %v and %q, want the problem %q", err, &stderr, c.problem)
			}
		})
	}
}

// tagRelease is a script that makes a few commits within one second, and tags the last one as
// version $2. It writes the versions of the builds before that to $1/earlier.
const tagRelease = `set -o pipefail
	export GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@example.com,DATE=2027-01-02T03:04:05Z}
	export GIT_CONFIG_GLOBAL=/dev/null
	echo 0.6.0+20270101000000.g0123456789ab >"$1/earlier"
	for i in 1 2 3 4; do
		touch "file$i"
		git add .
		git commit -qm "change $i"
		packaging/version >>"$1/earlier"
		touch uncommitted
		packaging/version >>"$1/earlier"
		rm uncommitted
	done
	git tag -f "v$2" >/dev/null
`

// TestVersionAtTag checks that only the clean tag of a release gives files the bare number, and
// that its package upgrades the earlier builds.
func TestVersionAtTag(t *testing.T) {
	need.Program(t, "git")
	need.Program(t, "dpkg")
	tree := writeTree(t, map[string]string{
		"repo/packaging/version":           readPage(t, "packaging/version"),
		"repo/internal/version/version.go": `const Number = "1.2.3"`,
	})
	inTree(t, `cd "$1/repo"
		git init -q
		`+tagRelease+`
		set -x
		test "$(packaging/version name)" = 1.2.3
		for earlier in $(cat "$1/earlier"); do
			dpkg --compare-versions "$(packaging/version)" gt "$earlier"
		done

		touch uncommitted
		packaging/version name | grep -Ex '1.2.3\+20270102030405.g[0-9a-f]{12}.dirty'
		rm uncommitted

		release=$(packaging/version)
		GIT_COMMITTER_DATE=2027-01-02T03:04:06Z git commit -q --allow-empty -m later
		git tag v1.2.4
		packaging/version name | grep -Ex '1.2.3\+20270102030406.g[0-9a-f]{12}'
		dpkg --compare-versions "$(packaging/version)" gt "$release"`, tree, "1.2.3")
}

// TestDistAtTag builds the last commit as a release. It checks the names of the downloads, and
// that the deb and the rpm upgrade the earlier builds.
func TestDistAtTag(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "dpkg")
	need.Program(t, "rpm")
	names := inTree(t, `git clone -q . "$1/repo"
		cd "$1/repo"
		`+tagRelease+`
		SYSTEMS=linux/amd64 packaging/build dist/out >/dev/null
		cd dist/out
		set -x
		deb=$(dpkg-deb -f ./*.deb Version)
		rpm=$(rpm -qp --queryformat '%{VERSION}' ./*.rpm)
		for earlier in $(cat "$1/earlier"); do
			dpkg --compare-versions "$deb" gt "$earlier"
			test "$(rpm --eval "%{lua: print(rpm.vercmp('$rpm', '$earlier'))}")" = 1
		done
		sha256sum --check --quiet SHA256SUMS
		LC_ALL=C ls`, t.TempDir(), version.Number)
	want := strings.ReplaceAll(`SHA256SUMS
doozer-X-1.x86_64.rpm
doozer-X.tgz
doozer-vX-linux-amd64.tar.gz
doozer_X_amd64.deb
doozer_store-X-py3-none-any.whl
`, "X", version.Number)
	if string(names) != want {
		t.Errorf("the downloads are\n%swant\n%s", names, want)
	}
}

// writeTree returns a new directory with the given executable files.
func writeTree(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestReproducible builds the last commit in two directories. The second build has a cache of its
// own, so that it can't reuse the results of the first.
func TestReproducible(t *testing.T) {
	need.Tier(t, need.Long)
	const build = `set -o pipefail
		git clone -q . "$1/$2"
		cd "$1/$2"
		SYSTEMS=linux/amd64 packaging/build dist/out >/dev/null
		tar -xOf dist/out/doozer-v*.tar.gz --wildcards '*/doozer' '*/doozerd' | sha256sum`
	dir := t.TempDir()
	first := string(inTree(t, build, dir, "a"))
	t.Setenv("GOCACHE", t.TempDir())
	second := string(inTree(t, build, dir, "another/place"))
	if first != second {
		t.Errorf("the programs differ:\n%s%s", first, second)
	}
}
