package bulk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

func TestApplyKeepsMissingSubmodule(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		modules := "[submodule \"a\"]\r\n\tpath = in/a b\r\n[submodule \"c\"]\n\tpath = \"in/c#\"\n"
		texts{".gitmodules": modules, "in/limit": "1", "in/c#/.git": "", "in/link": "-> a b"}.save(t, ".")
		if err := errors.Join(os.Mkdir("in/a b", 0o700), os.Mkdir("in/empty", 0o700)); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"a b", "c#", "link"} {
			texts{name + "/x": "1", "empty/x": "1"}.write(t, n, "/app")
			usesNoRev(t, n, clitest.Step{Line: "apply in /app --yes", Status: cli.StatusUsage, Stderr: ".*in/" + name + " is a git submodule.*"})
			clitest.Step{Line: "apply in /app --yes --exclude '" + name + "'", Stderr: applied}.On(t, n)
			texts{name + "/x": "1", "limit": "1"}.check(t, n, "/app")
			n.Do("", "del", "-r", "/app")
		}
	})
}

func TestApplyRefusesLocalExclude(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"in/a": "1", "twice/twice/a": "1"}.save(t, ".")
		n.Write(t, "/nested/in/secrets", "x")
		here, err := os.Getwd()
		if err != nil {
			t.Fatal(err)
		}
		for _, args := range []string{
			"in /app --exclude in/secrets/",
			"./in/ /app --exclude ./in/*.key",
			here + "/in /app --exclude in/d/secrets",
			"in /app --exclude " + here + "/in/secrets",
			"in " + here + " --exclude " + here + "/in/secrets",
			"in /app --exclude ../" + filepath.Base(here) + "/in/secrets",
		} {
			usesNoRev(t, n, clitest.Step{Line: "apply --yes " + args, Status: cli.StatusUsage, Stderr: ".*--exclude.*"})
		}
		for _, args := range []string{
			"in /a --exclude in --exclude d/secrets",
			". /b --exclude in/secrets",
			"twice /c --exclude twice/secrets",
			"in /nested --exclude in/secrets",
			"in /d --exclude /d/in/secrets",
		} {
			clitest.Step{Line: "apply --yes " + args, Stderr: applied}.On(t, n)
		}
	})
}

func TestApplyMaxDeletions(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"a": "1", "b": "1", "c~": "1"}.write(t, n, "/app")
		texts{"new": "1"}.save(t, "in")
		const line = "apply in /app --yes --max-deletions "
		for _, limit := range []string{"0", "1", "1 --dry-run"} {
			usesNoRev(t, n, clitest.Step{Line: line + limit, Status: cli.StatusError, Stderr: ".*would delete 2 files.*"})
		}
		usesNoRev(t, n, clitest.Step{Line: line + "-1", Status: cli.StatusUsage})
		clitest.Step{Line: line + "2", Stderr: applied}.On(t, n)
	})
}

// The volume is in the middle of an update: its links still belong to the old version.
func TestApplyConfigMap(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{
			"..1/a": "1", "..1/old": "1", "..2/a": "2", "..2/d/new": "2", "..data": "-> ..2",
			"a": "-> ..data/a", "old": "-> ..data/old", "other/..plain": "3",
		}.save(t, "in")
		clitest.Step{Line: "apply in /app --yes", Stderr: applied}.On(t, n)
		texts{"a": "2", "d/new": "2", "other/..plain": "3"}.check(t, n, "/app")
	})
}

func TestApplyRefusesPlaceholders(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"a": "\x00GITCRYPT\x00x", "b": "version https://git-lfs.github.com/spec/v1\n", "c": "1"}.save(t, "in")
		const line = "apply in /app --yes"
		usesNoRev(t, n, clitest.Step{Line: line, Status: cli.StatusUsage, Stderr: ".*in/a is still encrypted.* --exclude '/app/a'\n.*"})
		usesNoRev(t, n, clitest.Step{Line: line + " --exclude /app/a", Status: cli.StatusUsage, Stderr: ".*in/b is a pointer.*"})
		clitest.Step{Line: line + " --exclude /app/a --exclude /app/b", Stderr: applied}.On(t, n)
	})
}

func TestApplyAcceptsGrowingYAMLAndJSONLines(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"a.yaml": "[]\n", "b.yml": "{}\n", "c.jsonl": "{}\n"}.save(t, "in")
		clitest.Step{Line: "apply in /app --yes", Stderr: applied}.On(t, n)
		texts{"a.yaml": "- a\n", "b.yml": "b: 1\n", "c.jsonl": "{}\n{}\n"}.save(t, "in")
		clitest.Step{Line: "apply in /app --dry-run", Status: cli.StatusCondition, Stdout: "(changed .*){3}"}.On(t, n)
		clitest.Step{Line: "apply in /app --yes", Stderr: ".*changed 3 files.*"}.On(t, n)
	})
}

func TestApplyRefusesBrokenText(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		const line = "apply in /app --yes"
		texts{"a": `{"n": 1e999}`, "b": "{", "c.json": "// a comment\n{}"}.save(t, "in")
		clitest.Step{Line: line, Stderr: ".*in/c.json: line 1 is not valid JSON.*changed 3 files.*"}.On(t, n)

		texts{"a": "{\n\"n\": 1,}"}.save(t, "in")
		for _, line := range []string{line, "apply in /app --dry-run"} {
			usesNoRev(t, n, clitest.Step{Line: line, Status: cli.StatusUsage, Stderr: ".*in/a: line 2 is not valid JSON.* set '/app/a' --file 'in/a'\n.*"})
		}
		clitest.Step{Line: "set /app/a --file in/a"}.On(t, n)

		texts{"b": "<<<<<<< HEAD\n1\n=======\n2\n>>>>>>> sale\n"}.save(t, "in")
		usesNoRev(t, n, clitest.Step{Line: line, Status: cli.StatusUsage, Stderr: ".*in/b: line 1 has a conflict marker.*"})
		clitest.Step{Line: "set /app/b --file in/b"}.On(t, n)
		usesNoRev(t, n, clitest.Step{Line: line, Stderr: ".*nothing to change.*"})
	})
}

func TestApplyKeepsEtcdKeys(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/etcd/app/rule=", "old")
		texts{"twin/rule": "new", "twin/b=": "", "plain/other": "new", "right/README": "", "right/b=": ""}.save(t, ".")
		for _, step := range []clitest.Step{
			{Line: "apply twin /etcd/app --yes", Status: cli.StatusUsage, Stderr: ".*rename twin/rule to twin/rule=\n.*"},
			{Line: "apply twin /etcd/app --yes --exclude '*='", Status: cli.StatusUsage, Stderr: ".*programs don't see /etcd/app/rule,.*"},
			{Line: "apply plain /etcd/app --yes", Status: cli.StatusUsage, Stderr: ".*would delete the etcd key /app/rule,.*"},
		} {
			usesNoRev(t, n, step)
		}
		clitest.Step{Line: "apply plain /etcd/app --yes --exclude '*='", Stdout: `added /etcd/app/other\n\d+\n`, Stderr: ".*"}.On(t, n)
		clitest.Step{Line: "apply right /etcd/app --yes", Stdout: ".*deleted /etcd/app/rule=.*", Stderr: ".*"}.On(t, n)
	})
}

func TestApplyAcceptsJSONWithByteOrderMark(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"in/a.json": "\ufeff{}\r\n"}.save(t, ".")
		clitest.Step{Line: "apply in /app --yes", Stderr: "[^\n]*changed 1 file[^\n]*\n"}.On(t, n)
	})
}

func TestApplyRefusesMoreThanFitsInMemory(t *testing.T) {
	t.Chdir(t.TempDir())
	for i := range 10 {
		name := fmt.Sprint(i)
		if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, 4<<20)); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("GOMEMLIMIT", "64MiB")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(64 << 20))
	step := clitest.Step{Line: "apply . /app --yes", Status: cli.StatusUsage, Stderr: ".*more than 32.0 MiB, which is half of the memory.*"}
	step.Check(t, program, "127.0.0.1:1")
}
