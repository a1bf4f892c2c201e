package bulk

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// texts has the contents of files by their names. A text "-> X" stands for a link to X.
type texts map[string]string

// save creates the files in a local directory.
func (files texts) save(t *testing.T, dir string) {
	t.Helper()
	for name, text := range files {
		name = filepath.Join(dir, name)
		err := os.MkdirAll(filepath.Dir(name), 0o700)
		if target, isLink := strings.CutPrefix(text, "-> "); isLink {
			err = errors.Join(err, os.Symlink(target, name))
		} else {
			err = errors.Join(err, os.WriteFile(name, []byte(text), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// write creates the files in a directory of the store.
func (files texts) write(t *testing.T, n *clitest.Node, dir string) {
	t.Helper()
	for name, text := range files {
		n.Write(t, dir+"/"+name, text)
	}
}

// check compares the files with a directory of the store.
func (files texts) check(t *testing.T, n *clitest.Node, dir string) {
	t.Helper()
	got := texts{}
	for f, err := range n.DB.Walk(t.Context(), dir+"/**") {
		if err != nil {
			t.Fatal(err)
		}
		got[f.Path[len(dir)+1:]] = string(f.Value)
	}
	if !maps.Equal(got, files) {
		t.Errorf("%s has %q, want %q", dir, got, files)
	}
}

// inEmptyDir is like OnNode, in an empty working directory.
func inEmptyDir(t *testing.T, f func(t *testing.T, n *clitest.Node)) {
	t.Helper()
	t.Chdir(t.TempDir())
	program.OnNode(t, f)
}

// usesNoRev runs a step, which must not change the store.
func usesNoRev(t *testing.T, n *clitest.Node, step clitest.Step) {
	t.Helper()
	before := n.Do("", "rev").Stdout.String()
	step.On(t, n)
	if after := n.Do("", "rev").Stdout.String(); after != before {
		t.Errorf("%s: the rev went from %q to %q", step.Line, before, after)
	}
}

// beforeTxn returns a copy of n whose verbs call f before their first transaction.
func beforeTxn(n *clitest.Node, f func()) *clitest.Node {
	once := sync.OnceFunc(f)
	watched := *n
	watched.Intercept(func(m any) {
		if req, ok := m.(*doozerpb.Request); ok && req.GetTxn() != nil {
			once()
		}
	})
	return &watched
}

const applied = `doozer: apply [^\n]*: changed \d+ files?; to undo this, run: [^\n]*\n`

// TestApplyFromGit follows a repository through its commits, and through the undo of each.
func TestApplyFromGit(t *testing.T) {
	need.Program(t, "git")
	t.Chdir(t.TempDir())
	n := program.StartNode(t)
	git := func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", script+"; git add -A; git -c user.name=ann -c user.email=ann@example.com commit -qm next")
		cmd.Dir = "repo"
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	start := n.Write(t, "/apple", "beside /app")
	steps := make(chan client.Step, 100)
	var watching sync.WaitGroup
	t.Cleanup(watching.Wait)
	watching.Go(func() {
		defer close(steps)
		for step, err := range n.DB.WatchSteps(t.Context(), "/app/**", client.From(start)) {
			if err != nil {
				return
			}
			steps <- step
		}
	})
	// apply checks the plan, and that a watcher gets all of it as one step. It returns the undo.
	apply := func(plan string) string {
		t.Helper()
		usesNoRev(t, n, clitest.Step{Line: "apply repo /app --dry-run", Status: 1, Stdout: plan})
		inv := n.Do("", "apply", "repo", "/app", "--yes", "-m", "from git")
		step := <-steps
		clitest.Step{Line: "apply", Stdout: plan + fmt.Sprintln(step.Rev), Stderr: applied}.Compare(t, inv)
		if len(step.Events) != strings.Count(plan, "\n") || step.Events[0].Message != "from git" {
			t.Errorf("the watcher got %+v for the plan\n%s", step, plan)
		}
		usesNoRev(t, n, clitest.Step{Line: "apply repo /app --yes", Stderr: ".*nothing to change\n"})
		_, undo, _ := strings.Cut(strings.TrimSpace(inv.Stderr.String()), "run: doozer ")
		return undo
	}

	before := texts{"db/host": "h1\n", "limit": "10", "old": ""}
	before.save(t, "repo")
	git("git init -q")
	apply("added /app/db/host\nadded /app/limit\nadded /app/old\n")
	for _, commit := range []struct {
		script, plan string
		after        texts
	}{
		{"printf 20 >limit", "changed /app/limit\n", texts{"db/host": "h1\n", "limit": "20", "old": ""}},
		{"git rm -q old", "deleted /app/old\n", texts{"db/host": "h1\n", "limit": "20"}},
		{"git mv db pg", "deleted /app/db/host\nadded /app/pg/host\n", texts{"pg/host": "h1\n", "limit": "20"}},
		{
			"git rm -qr pg limit; echo h2 >pg; mkdir limit; printf 5 >limit/web",
			"deleted /app/limit\nadded /app/limit/web\nadded /app/pg\ndeleted /app/pg/host\n",
			texts{"pg": "h2\n", "limit/web": "5"},
		},
	} {
		git(commit.script)
		undo := apply(commit.plan)
		commit.after.check(t, n, "/app")
		clitest.Step{Line: undo, Stderr: ".*"}.On(t, n)
		<-steps
		before.check(t, n, "/app")
		apply(commit.plan)
		before = commit.after
	}

	git("echo h3 >pg")
	edited := beforeTxn(n, func() { clitest.Step{Line: "set /app/limit/web 6"}.On(t, n) })
	clitest.Step{Line: "apply repo /app --yes", Status: 1, Stdout: "changed /app/pg\n", Stderr: ".*/app/limit/web was changed by another.*"}.On(t, edited)
	<-steps
	texts{"pg": "h2\n", "limit/web": "6"}.check(t, n, "/app")
	apply("changed /app/limit/web\nchanged /app/pg\n")
}

// In a CI job, "/app/$STAGE" with an empty STAGE must not delete the other stages.
func TestApplyWithAnEmptyVariable(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/app/prod/limit", "1")
		texts{"limit": "2"}.save(t, "in")
		clitest.Step{Line: "apply in /app/", Status: cli.StatusUsage, Stderr: `.*empty variable.* apply in '/app/\*\*'\n.*`}.On(t, n)
		clitest.Step{Line: "apply in/ /app --yes", Status: cli.StatusUsage, Stderr: `.*empty variable.* apply in /app --yes\n.*`}.On(t, n)
		clitest.Step{Line: "apply in/ /app/prod --yes", Stdout: ".*", Stderr: ".*"}.On(t, n)
		texts{"prod/limit": "2"}.check(t, n, "/app")
	})
}

func TestApplyPrintsItsPlan(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/app/a", "1\n2\n")
		n.Write(t, "/app/gone", "x\n")
		texts{"a": "1\n3\n", "bin": "\x00", "empty": ""}.save(t, "in")
		for flags, want := range map[string]string{
			"": "changed /app/a\nadded /app/bin\nadded /app/empty\ndeleted /app/gone\n",
			"-u": "--- /app/a\trev 11\n+++ /app/a\n@@ -1,2 +1,2 @@\n 1\n-2\n+3\n" +
				"Binary files /dev/null and /app/bin differ\nadded /app/empty\n" +
				"deleted /app/gone\n",
			"-o json --exclude bin --exclude empty": `{"kind":"changed","path":"/app/a"}` + "\n" + `{"kind":"deleted","path":"/app/gone"}` + "\n",
			"-o json -u --exclude a --exclude bin":  `{"kind":"added","path":"/app/empty"}` + "\n" + `{"kind":"deleted","path":"/app/gone"}` + "\n",
		} {
			usesNoRev(t, n, clitest.Step{Line: "apply in /app " + flags, Status: 1, Stdout: regexp.QuoteMeta(want), Stderr: ".*add --yes to change.*"})
		}
		usesNoRev(t, n, clitest.Step{Line: "apply in /app --yes --dry-run", Status: 1, Stdout: ".*", Stderr: ".*would change 4 files\n"})
		clitest.Step{Line: "apply in /app --yes -o json", Stdout: `(\{"kind"[^\n]*\n){4}\{"rev":13,"revs":\[13\]\}\n`, Stderr: applied}.On(t, n)
	})
}

// TestApplyMeanwhile writes a file after the plan, of one transaction and of batches.
func TestApplyMeanwhile(t *testing.T) {
	for limit, stderr := range map[int64]string{1 << 20: applied, 1: ".*changed 2 files in several transactions.*"} {
		t.Chdir(t.TempDir())
		texts{"changed": "2", "same": "1"}.save(t, "in")
		program.OnNode(t, func(t *testing.T, n *clitest.Node) {
			n.LimitTxn(limit)
			count := 0
			for name, conflict := range map[string]bool{"changed": true, "same": true, "gone": true, "new": true, "mine/x": false, "x~": false} {
				count++
				dir := fmt.Sprint("/app", count)
				files := texts{"changed": "1", "same": "1", "gone": "1"}
				files.write(t, n, dir)
				write := sync.OnceFunc(func() { n.Write(t, dir+"/"+name, "other") })
				line := clitest.Words(t, "-a "+n.Addr+" apply in --yes --exclude mine "+dir)
				var inv clitest.Invocation
				inv.Status = n.Run(t.Context(), line, nil, nil, onWrite(write), &inv.Stderr)
				step := clitest.Step{Line: name, Status: 1, Stderr: ".*" + dir + "/" + name + " was changed by another client; nothing was changed.*"}
				if !conflict {
					files = texts{"changed": "2", "same": "1"}
					step = clitest.Step{Line: name, Stderr: stderr}
				}
				step.Compare(t, &inv)
				files[name] = "other"
				files.check(t, n, dir)
			}
		})
	}
}

// onWrite is an output that calls a function.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// brokenPipe is an output whose reader has exited.
type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, syscall.EPIPE }

// Status 0 would claim that the files are equal.
func TestApplyIntoBrokenPipe(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"a": "1"}.save(t, "in")
		for _, flag := range []string{"--yes", "--dry-run"} {
			var inv clitest.Invocation
			inv.Status = n.Run(t.Context(), []string{"-a", n.Addr, "apply", "in", "/app", flag}, nil, nil, brokenPipe{}, &inv.Stderr)
			clitest.Step{Line: flag, Status: cli.StatusError, Stderr: ".*nothing was changed.*"}.Compare(t, &inv)
		}
	})
}

func TestApplyExcludes(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		leftovers := ".git/HEAD d/.git .idea/x .vscode/x .DS_Store .directory Thumbs.db d/desktop.ini ._a .#a .~lock.a# #a# a~ d/.a.swp"
		others := ".env .gitignore # a.swp keys/a d/keys/a x.md d/x.md"
		count := 0
		for flags, names := range map[string]string{
			"":                                 "",
			"--exclude *.md --exclude keys/":   "keys/a d/keys/a x.md d/x.md",
			"--exclude **/keys":                "keys/a d/keys/a",
			"--exclude ./keys --exclude d/*.*": "keys/a d/x.md",
			"--exclude PATH/keys/**":           "keys/a",
			"--exclude PATH/**/keys":           "keys/a d/keys/a",
			"--exclude d/**/keys/**/a":         "d/keys/a",
		} {
			count++
			dir := fmt.Sprint("/app", count)
			excluded := strings.Fields(leftovers + " " + names)
			local, stored, written, kept := texts{"a": ""}, texts{}, texts{"a": ""}, texts{"a": ""}
			for name := range strings.FieldsSeq(leftovers + " " + others) {
				local[name] = "local"
				stored[name] = "stored"
				if slices.Contains(excluded, name) {
					kept[name] = "stored"
				} else {
					written[name] = "local"
				}
			}
			for _, run := range []struct{ local, stored, want texts }{{local, nil, written}, {texts{"a": ""}, stored, kept}} {
				in := t.TempDir()
				run.local.save(t, in)
				run.stored.write(t, n, dir)
				clitest.Step{Line: "apply --yes " + in + " " + dir + " " + strings.Replace(flags, "PATH", dir, 1), Stderr: applied}.On(t, n)
				run.want.check(t, n, dir)
			}
		}
	})
}

func TestApplyLeavesLiveState(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"order": "7", "invoice": "8", "note": "text"}.write(t, n, "/sequence")
		texts{"order": "text", "new": "1", "other": "text"}.save(t, "in")
		clitest.Step{Line: "apply in /sequence --yes", Stderr: ".*in/new is skipped.*in/order is skipped.*"}.On(t, n)
		texts{"order": "7", "invoice": "8", "other": "text"}.check(t, n, "/sequence")
	})
}

func TestApplyFollowsLinksWithin(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		here, err := os.Getwd()
		if err != nil {
			t.Fatal(err)
		}
		texts{"in": "-> real", "real/d/a": "1", "real/d/b": "-> ../d/a", "real/e": "-> d", "real/f": "-> " + here + "/in/d/a"}.save(t, ".")
		clitest.Step{Line: "apply in /app --yes", Stderr: applied}.On(t, n)
		texts{"d/a": "1", "d/b": "1", "e/a": "1", "e/b": "1", "f": "1"}.check(t, n, "/app")
	})
}

func TestApplyRefuses(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		texts{"old": "1", "d/mine": "1"}.write(t, n, "/app")
		texts{"secret": "x", "good/a": "1", "bare/.git/HEAD": "x", "fifo/a": "1"}.save(t, ".")
		if err := errors.Join(os.Mkdir("empty", 0o700), syscall.Mkfifo("fifo/p", 0o600)); err != nil {
			t.Fatal(err)
		}
		for args, stderr := range map[string]string{
			"none /app":                    "none: no such file",
			"'' /app":                      "DIR is empty",
			"secret /app":                  "secret is neither a directory",
			"empty /app":                   "empty has no files",
			"bare /app":                    "bare has no files",
			"good /app --exclude *":        "good has no files",
			"fifo /app":                    "fifo/p: it is neither",
			"good /":                       "whole store",
			"good /**":                     "whole store",
			"good ''":                      "",
			"good /app/*.json":             "",
			"good /ctl":                    "belongs to doozer",
			"good /ctl/access":             "belongs to doozer",
			"good /app --exclude /secrets": "not below /app",
			"good /app --exclude [a]":      "--exclude",
			"good /app --exclude a,*.md":   "--exclude 'a' --exclude '",
			"good /app --exclude ''":       "--exclude",
		} {
			usesNoRev(t, n, clitest.Step{Line: "apply --yes " + args, Status: cli.StatusUsage, Stderr: ".*" + stderr + ".*"})
		}
		for _, bad := range []struct {
			name, text string
			status     int
			stderr     string
		}{
			{"x/a[0]", "", cli.StatusUsage, "can't store its name"},
			{"out", "-> ../secret", cli.StatusUsage, "leads out"},
			{"outside", "-> ../good", cli.StatusUsage, "leads out"},
			{"git", "-> .git/config", cli.StatusUsage, "leads out"},
			{"dangling", "-> none", cli.StatusUsage, "leads nowhere"},
			{"x/loop", "-> ..", cli.StatusUsage, "loop"},
			{"huge", strings.Repeat("x", cli.MaxInput+1), cli.StatusUsage, "larger than"},
			{"large", strings.Repeat("x", 1<<20+1), cli.StatusError, "too large"},
			{"d", "", cli.StatusError, "directory"},
		} {
			in := filepath.Base(bad.name) + ".in"
			texts{"a": "1", ".git/config": "token", bad.name: bad.text}.save(t, in)
			for _, flag := range []string{"--yes", "--dry-run"} {
				line := "apply " + in + " /app --exclude mine " + flag
				stderr := ".*" + regexp.QuoteMeta(in+"/"+bad.name) + ": .*" + bad.stderr + ".*"
				usesNoRev(t, n, clitest.Step{Line: line, Status: bad.status, Stdout: ".*", Stderr: stderr})
			}
		}
		usesNoRev(t, n, clitest.Step{Line: "apply good /app/old --yes", Status: cli.StatusError, Stdout: ".*", Stderr: ".*good/a: .*not a directory.*"})
	})
}

func TestDumpDir(t *testing.T) {
	inEmptyDir(t, func(t *testing.T, n *clitest.Node) {
		files := texts{"a": "1\n", "a b/é": "\ufeffx\r\n", "d/e/bin": "\x00\xff", "d/empty": "", "d.x": "\xff\xfea\x00", "-": "x", "a~": "x"}
		files.write(t, n, "/app")
		rev := n.Write(t, "/app/d/.Git/hooks/x", "x")
		n.Write(t, "/app/later", "x")
		clitest.Step{Line: fmt.Sprint("dump --dir new/out /app --rev ", rev), Stderr: ".*/app/d/.Git/hooks/x is omitted.*"}.On(t, n)
		got := texts{}
		err := filepath.Walk("new", func(name string, info fs.FileInfo, err error) error {
			if err == nil && info.Mode().Perm()&0o077 != 0 {
				t.Errorf("%s has the mode %v", name, info.Mode())
			}
			if err != nil || info.IsDir() {
				return err
			}
			text, err := os.ReadFile(name)
			got[strings.TrimPrefix(name, "new/out/")] = string(text)
			return err
		})
		if err != nil || !maps.Equal(got, files) {
			t.Errorf("the directory has %q, %v; want %q", got, err, files)
		}
		n.Do("", "del", "/app/later")
		usesNoRev(t, n, clitest.Step{Line: "apply new/out /app --yes", Stderr: ".*nothing to change\n"})
		clitest.Step{Line: "apply new/out /copy --yes", Stderr: applied}.On(t, n)
		delete(files, "a~")
		files.check(t, n, "/copy")

		clitest.Step{Line: "dump --dir " + t.TempDir() + " /copy"}.On(t, n)
		clitest.Step{Line: "dump --dir new /copy", Status: cli.StatusUsage, Stderr: ".*not empty.*"}.On(t, n)
		clitest.Step{Line: "dump --dir '' /copy", Status: cli.StatusUsage}.On(t, n)
		clitest.Step{Line: "dump --dir none /copy --follow", Status: cli.StatusUsage}.On(t, n)
		clitest.Step{Line: "dump --dir none /none", Status: cli.StatusNoFile}.On(t, n)
		if cli.ExistsLocally("none") {
			t.Error("a failed dump has left its directory")
		}
	})
}

// TestDirWriterStaysInside writes names that no node accepts, after some valid ones.
func TestDirWriterStaysInside(t *testing.T) {
	t.Chdir(t.TempDir())
	w, err := newDirWriter("out")
	if err != nil {
		t.Fatal(err)
	}
	defer w.root.Close()
	if err := errors.Join(w.write("a", nil), w.write("d/b", nil)); err != nil {
		t.Fatal(err)
	}
	texts{"beside": "mine"}.save(t, ".")
	for _, name := range []string{"a", "../escaped", "d/../../escaped", "../beside"} {
		if w.write(name, nil) == nil {
			t.Errorf("%s was written", name)
		}
	}
	if err := w.discard(); err != nil {
		t.Error(err)
	}
	if left, err := filepath.Glob("*"); err != nil || !slices.Equal(left, []string{"beside"}) {
		t.Errorf("the working directory has %q, %v", left, err)
	}
}
