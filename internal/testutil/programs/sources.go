package programs

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// DependOn makes go test run the test again once a file in or below one of dirs has changed.
//
// go test reuses a result until a file changes that the test's own process has looked at. So a
// test needs DependOn if it lets another process build or run sources, except through Build.
func DependOn(t testing.TB, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		// For each directory that is opened, go test records the size and the time of each file.
		err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules") {
				return fs.SkipDir
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// dependOnProgram is like DependOn for the sources of a program, and for the flags of its build.
// Other modules can change only with go.mod.
func dependOnProgram(pkg string) error {
	_ = os.Getenv("GOFLAGS") // go test records variables too
	cmd := exec.Command("go", "list", "-deps", "-json=Dir,Module,EmbedFiles", module+pkg)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("listing the sources of %s: %w\n%s", pkg, err, &stderr)
	}
	sources := map[string]bool{}
	for d := json.NewDecoder(strings.NewReader(string(out))); d.More(); {
		var p struct {
			Dir    string
			Module struct {
				Main  bool
				GoMod string
			}
			EmbedFiles []string
		}
		if err := d.Decode(&p); err != nil {
			return err
		}
		if !p.Module.Main {
			continue
		}
		// Unlike a list of files, their directories also show a file that is added.
		sources[p.Module.GoMod] = true
		sources[p.Dir] = true
		for _, file := range p.EmbedFiles {
			for dir := path.Dir(file); dir != "."; dir = path.Dir(dir) {
				sources[filepath.Join(p.Dir, dir)] = true
			}
		}
	}
	for name := range sources {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		f.Close()
	}
	return nil
}
