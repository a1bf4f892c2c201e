package render

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
)

// copyTLS is the template of the manual.
const copyTLS = `{{range find "/tls/*"}}{{file .Name .Value}}{{end}}` + "\n"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// filesBelow returns the regular files below dir. It follows no link except dir itself.
func filesBelow(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			var text []byte
			text, err = os.ReadFile(filepath.Join(dir, name))
			files[name] = string(text)
		}
		return err
	}))
	return files
}

// expectOnly checks that link has these files, and that there is no other copy beside it.
func expectOnly(t *testing.T, link string, want map[string]string) {
	t.Helper()
	if got := filesBelow(t, link); !maps.Equal(got, want) {
		t.Errorf("files %q, want %q", got, want)
	}
	if names := clitest.Entries(t, filepath.Dir(link)); len(names) != 2 {
		t.Errorf("want only the link and its version: %q", names)
	}
}

func modeOf(t *testing.T, path string) fs.FileMode {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info.Mode().Perm()
}

func TestDirectoryFollowsStore(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		template, _ := saveTemplate(t, "\ufeff"+copyTLS+`{{file "sub/empty" ""}}`+"\r\n")
		link := filepath.Join(t.TempDir(), "tls")
		n.Write(t, "/tls/key", "\xff\x00\r\n")
		n.Write(t, "/tls/old", "secret")
		n.Start(t, "render", template, link+"/")
		synctest.Sleep(time.Second)
		expectOnly(t, link, map[string]string{"key": "\xff\x00\r\n", "old": "secret", "sub/empty": ""})
		modes := func(names ...string) (list []fs.FileMode) {
			for _, name := range names {
				list = append(list, modeOf(t, link+"/"+name))
			}
			return list
		}
		if got := fmt.Sprintf("%o", modes(".", "key", "sub", "sub/empty")); got != "[700 600 700 600]" {
			t.Errorf("the first modes are %s", got)
		}

		must(t, errors.Join(os.Chmod(link, 0o550), os.Chmod(link+"/key", 0o400)))
		t.Cleanup(func() { _ = os.Chmod(link, 0o700) })
		_, err := n.DB.Txn(t.Context(), client.Txn{Do: []client.Op{client.DelOp("/tls/old"), client.SetOp("/tls/cert", []byte("c"))}})
		must(t, err)
		synctest.Sleep(time.Second)
		expectOnly(t, link, map[string]string{"key": "\xff\x00\r\n", "cert": "c", "sub/empty": ""})
		if got := fmt.Sprintf("%o", modes(".", "key", "cert", "sub/empty")); got != "[550 400 440 600]" {
			t.Errorf("the later modes are %s", got)
		}

		version, _ := os.Readlink(link)
		n.Write(t, "/tls/cert", "c")
		synctest.Sleep(time.Second)
		if now, _ := os.Readlink(link); now != version {
			t.Error("the same files were written again")
		}
	})
}

// An open directory doesn't open a key that is added, or that returns after a deletion.
func TestNewFilesAreNotForEveryone(t *testing.T) {
	link := filepath.Join(t.TempDir(), "tls")
	render := func(names ...string) {
		t.Helper()
		files := contents{}
		for _, name := range names {
			files[name] = nil
		}
		_, err := replaceDir(link, files, accept)
		must(t, errors.Join(err, removeUnused(link)))
	}
	render("cert", "key")
	must(t, errors.Join(os.Chmod(link, 0o755), os.Chmod(link+"/cert", 0o644)))
	render("cert")
	render("cert", "key", "new", "sub/new")
	for name, want := range map[string]fs.FileMode{"cert": 0o644, "key": 0o640, "new": 0o640, "sub": 0o755, "sub/new": 0o640} {
		if got := modeOf(t, link+"/"+name); got != want {
			t.Errorf("%s has the mode %o, want %o", name, got, want)
		}
	}
}

func TestDirectoryRefusals(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		link := filepath.Join(t.TempDir(), "tls")
		render := func(text, target string, status int, stderr string) {
			t.Helper()
			template, _ := saveTemplate(t, text)
			clitest.Step{Line: "render --once " + template + " " + target, Status: status, Stderr: stderr}.On(t, n)
		}
		render(`{{file "a" "good"}}`, link+"/", 0, "")
		for text, reason := range map[string]string{
			copyTLS:                              "the template has made no file",
			`{{file "a" "x"}}text`:               "all text of the template must be in",
			`{{file "a" "x"}}{{file "a" "y"}}`:   `two files have the name "a"`,
			`{{file "a" "x"}}{{file "a/b" "y"}}`: "tls/a: (not a|is a) directory",
			`{{file "../a" "x"}}`:                "not a name within the directory",
			`{{file "/a" "x"}}`:                  "not a name within the directory",
			`{{file "" "x"}}`:                    "not a name within the directory",
		} {
			render(text, link+"/", 2, ".*"+reason+".*\n")
			expectOnly(t, link, map[string]string{"a": "good"})
		}
		mine := t.TempDir()
		must(t, os.Symlink(mine, mine+"/link"))
		for _, target := range []string{mine, mine + "/link", link + "/a"} {
			render(`{{file "a" "x"}}`, target+"/", 2, ".*exists, and render has not made it.*\n")
		}
		render(`{{file "a" "x"}}`, mine+"/f", 2, ".*needs a directory: write .*/f/\n")
	})
}

// What a crash has left is removed at the next start, even during an outage.
func TestLeftoversAreRemoved(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		template, _ := saveTemplate(t, `{{file "a" "good"}}`)
		link := filepath.Join(t.TempDir(), "tls")
		clitest.Step{Line: "render --once " + template + " " + link + "/"}.On(t, n)
		left := filepath.Join(filepath.Dir(link), ".tls.0123abcd")
		must(t, errors.Join(os.Mkdir(left, 0o700), os.WriteFile(left+"/key", nil, 0o600), os.Symlink(".tls.0123abcd", left+linkSuffix)))
		n.Cluster.Nodes()[0].Stop()
		n.Start(t, "render", template, link+"/")
		synctest.Sleep(time.Second)
		expectOnly(t, link, map[string]string{"a": "good"})
	})
}

// No render removes the version that another is writing, or has made the current one.
func TestRendersShareDirectory(t *testing.T) {
	link := filepath.Join(t.TempDir(), "tls")
	var wg sync.WaitGroup
	for writer := range 2 {
		wg.Go(func() {
			for i := range 20 {
				text := fmt.Append(nil, writer, i)
				_, err := replaceDir(link, contents{"cert": text, "key": text}, func(string) error { return removeUnused(link) })
				if err := errors.Join(err, removeUnused(link)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	must(t, removeUnused(link))
	text := filesBelow(t, link)["key"]
	expectOnly(t, link, map[string]string{"cert": text, "key": text})
}

// BenchmarkDirectory measures render --once of a new directory, with files of 1 KiB.
func BenchmarkDirectory(b *testing.B) {
	for _, size := range []int{100, 1000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			c := doozertest.Start(b, doozertest.Options{})
			var txn client.Txn
			for i := range size {
				txn.Do = append(txn.Do, client.SetOp(fmt.Sprint("/tls/", i), []byte(strings.Repeat("x", 1<<10))))
			}
			_, err := c.Client().Txn(b.Context(), txn)
			template := filepath.Join(b.TempDir(), "t")
			must(b, errors.Join(err, os.WriteFile(template, []byte(copyTLS), 0o600)))
			for b.Loop() {
				if inv := program.Do(c.URI(), "", "render", "--once", template, b.TempDir()+"/tls/"); inv.Status != 0 {
					b.Fatal(&inv.Stderr)
				}
			}
		})
	}
}
