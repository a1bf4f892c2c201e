package render

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

var program = clitest.Of(Register, files.Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// TestRealRender checks that render updates the file when the store changes. The
// command runs once for each new text and again after a failure, but not for a
// change without effect on the text.
func TestRealRender(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	dir := t.TempDir()
	template, file := filepath.Join(dir, "t"), filepath.Join(dir, "f")
	text := `{{range find "/web/*"}}{{.Name}}={{.Value}} {{end}}{{get "/limit"}}`
	if err := os.WriteFile(template, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte("old"), 0o640); err != nil {
		t.Fatal(err)
	}
	clitest.Step{Line: "set /web/a {{.x}}"}.Check(t, program, c.URI())
	// The command fails the first time for each text.
	script := `cat "$0"; echo; if [ -e "$0.tried" ]; then rm "$0.tried"; else touch "$0.tried"; exit 1; fi`
	w := program.Start(t, c.URI(), "render", template, file, "--", "sh", "-c", script, file)
	clitest.Until(c, "a missing file is told", func() (bool, string) {
		return strings.Contains(w.Stderr.String(), "/limit: no such file"), w.Stderr.String()
	})
	if got, err := os.ReadFile(file); err != nil || string(got) != "old" {
		t.Errorf("with a missing file: %q, %v", got, err)
	}
	clitest.Step{Line: "set /limit 7"}.Check(t, program, c.URI())
	w.Expect(t, "a={{.x}} 7\na={{.x}} 7\n")
	clitest.Step{Line: "touch /limit"}.Check(t, program, c.URI())
	clitest.Step{Line: "set /other x"}.Check(t, program, c.URI())
	clitest.Step{Line: "txn", Stdin: "set /limit 8\nset /web/b y\ndel /web/a\n"}.Check(t, program, c.URI())
	w.Expect(t, "b=y 8\nb=y 8\n")
	poll.Until(t, "the command has succeeded", func() bool { return len(clitest.Entries(t, dir)) == 2 })
	w.End(t)
	info, err := os.Stat(file)
	if err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("%v, %v", info, err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, ".*")); err != nil || len(left) > 0 {
		t.Errorf("remaining files: %q, %v", left, err)
	}
}

// TestRealRenderOnce checks the functions of templates, --check, and templates as
// editors on Windows save them.
func TestRealRenderOnce(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	file := write("f", "old")
	check := func(want string) {
		t.Helper()
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%q, %v, want %q", got, err, want)
		}
	}
	clitest.Step{
		Line:   "txn",
		Stdin:  `set /service/web/by-hand {"v":1,"addr":"[::1]:80","meta":{"zone":"a"}}` + "\n" + `set /db {"user":"x"}` + "\n",
		Stdout: `\d+\n`,
	}.Check(t, program, c.URI())
	template := write("t", "\ufeff"+`{{range service "web"}}{{.Addr}} {{.Host}} {{.Port}} {{.Meta.zone}}{{end}} {{(json (get "/db")).user}}`)
	clitest.Step{
		Line:   "render --once --check 'grep -q nothing {}' " + template + " " + file,
		Status: 2,
		Stderr: `.*f was not changed, because --check rejected the new text: .*\n`,
	}.Check(t, program, c.URI())
	check("old")
	clitest.Step{Line: "render --once --check 'grep -q ::1 {}' " + template + " " + file}.Check(t, program, c.URI())
	check("[::1]:80 ::1 80 a x")
	for text, status := range map[string]int{`{{service "a/b"}}`: 2, `{{json "{"}}`: 2, `{{`: 64} {
		clitest.Step{Line: "render --once " + write("bad", text) + " " + file, Status: status, Stderr: `(?s).+`}.Check(t, program, c.URI())
	}
	check("[::1]:80 ::1 80 a x")
}

// --timeout limits each read of --once, and not the command. The error of a command says that
// the file is already replaced.
func TestRealOnceRunsCommand(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	template, file := saveTemplate(t, "text")
	clitest.Step{
		Line:   "render --once --timeout 2s " + template + " " + file + " -- sh -c 'sleep 2.1; exit 3'",
		Status: 2,
		Stderr: `.*t.out is already replaced, but sh failed: exit status 3\n`,
	}.Check(t, program, c.URI())
}
