package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// greeter is a module with a program, and with two tests that build it but import none of it.
var greeter = map[string]string{
	"go.mod": "module " + module + "\n\ngo 1.27\n",
	"greeter/main.go": `package main
		import ("os"; "` + module + `/words")
		func main() { os.Stdout.WriteString(words.Greeting()) }`,
	"words/words.go": `package words
		import "embed"
		//go:embed texts
		var texts embed.FS
		var first = "hello"
		func Greeting() string {
			name, _ := texts.ReadFile("texts/en/name")
			return first + " " + string(name)
		}`,
	"words/texts/en/name": "world",
	"check/check_test.go": `package check
		import ("os/exec"; "testing"; "` + module + `/internal/testutil/programs")
		func TestBuild(t *testing.T) {
			defer programs.Remove()
			greets(t, programs.Build(t, "greeter"))
		}
		func TestDependOn(t *testing.T) {
			programs.DependOn(t, "..")
			greets(t, "go", "run", "../greeter")
		}
		func greets(t *testing.T, args ...string) {
			if out, _ := exec.Command(args[0], args[1:]...).CombinedOutput(); string(out) != "hello world" {
				t.Fatalf("wrong greeting %q", out)
			}
		}`,
}

// TestBrokenProgramIsNotCached checks that go test reuses the result of a test that builds a
// program only until a source of that program changes.
func TestBrokenProgramIsNotCached(t *testing.T) {
	need.Tier(t, need.All)
	tree := writeTree(t, greeter)
	for _, dir := range []string{"internal/testutil/need", "internal/testutil/programs"} {
		if err := os.CopyFS(filepath.Join(tree, dir), os.DirFS("../"+dir)); err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, text string) {
		t.Helper()
		file := filepath.Join(tree, name)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		// go test caches no result that depends on a file of the last seconds.
		if err := os.Chtimes(file, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want string, tests ...string) {
		t.Helper()
		for _, test := range tests {
			cmd := exec.Command("go", "test", "-vet=off", "-run", test, "./check")
			cmd.Dir = tree
			cmd.Env = append(cmd.Environ(), "GOFLAGS=", "DOOZER_TEST_RACE=") // -count would disable the cache
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
				t.Fatalf("%s printed\n%swant %q", test, out, want)
			}
		}
	}

	write("go.mod", greeter["go.mod"])
	expect("ok ", "TestBuild", "TestDependOn")
	expect("(cached)", "TestBuild", "TestDependOn")
	write("words/texts/en/name", "wrong")
	expect(`wrong greeting "hello wrong"`, "TestBuild", "TestDependOn")
	write("words/texts/en/name", "world")

	expect("ok ", "TestBuild")
	write("go.mod", greeter["go.mod"]+"// changed\n")
	expect("s\n", "TestBuild") // a duration instead of (cached)

	write("words/words.go", strings.Replace(greeter["words/words.go"], "hello", "hallo", 1))
	expect(`wrong greeting "hallo world"`, "TestBuild")
	write("words/words.go", greeter["words/words.go"])

	expect("ok ", "TestBuild")
	write("greeter/added.go", "package main; func init() { print(`oh, `) }")
	expect(`wrong greeting "oh, hello world"`, "TestBuild")
}
