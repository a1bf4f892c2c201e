package canary

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// top is the top of the tree. Go runs the tests of a package in its directory.
const top = "../.."

// raft is the path of the Raft module, whose files a patch can change too.
const raft = "go.etcd.io/raft/v3"

// buildFlags writes patched copies of the files, and returns the flags with which go
// builds the broken tree.
func buildFlags(t *testing.T, files map[string][]hunk) string {
	t.Helper()
	dir := t.TempDir()
	overlay, fork := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "raft")
	flags := "-overlay=" + overlay
	replace := map[string]string{}
	for file, hunks := range files {
		path, err := filepath.Abs(filepath.Join(top, file))
		check(t, err)
		if name, ok := strings.CutPrefix(file, raft+"/"); ok {
			if _, err := os.Stat(fork); err != nil {
				flags += " -modfile=" + forkRaft(t, fork)
			}
			path = filepath.Join(fork, name)
		}
		text, err := apply(read(t, path), hunks)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d-%s", len(replace), filepath.Base(file)))
		write(t, replace[path], text)
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	check(t, err)
	write(t, overlay, string(text))
	return flags
}

// forkRaft copies the Raft module to fork, because go accepts no overlay for downloaded
// modules. It returns the path of a go.mod that uses the copy.
func forkRaft(t *testing.T, fork string) string {
	t.Helper()
	out, err := exec.Command("go", "list", "-f", "{{.Dir}}", raft).Output()
	check(t, err)
	check(t, os.CopyFS(fork, os.DirFS(strings.TrimSpace(string(out)))))
	write(t, fork+".sum", read(t, top+"/go.sum"))
	write(t, fork+".mod", read(t, top+"/go.mod")+"\nreplace "+raft+" => "+fork+"\n")
	return fork + ".mod"
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.WriteFile(path, []byte(text), 0o644))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
