package cli

import (
	"os"
	"os/exec"
	"path/filepath"
)

// FindServer returns the absolute path of doozerd, in the directory of this program or
// in PATH.
func (c *Env) FindServer() (path string, ok bool) {
	var dirs []string
	if self, err := os.Executable(); err == nil {
		dirs = append(dirs, filepath.Dir(self))
		if real, err := filepath.EvalSymlinks(self); err == nil {
			dirs = append(dirs, filepath.Dir(real))
		}
	}
	return c.FindProgram("doozerd", dirs...)
}

// FindProgram returns the absolute path of a program in one of dirs, or in PATH.
func (c *Env) FindProgram(name string, dirs ...string) (path string, ok bool) {
	for _, dir := range append(dirs, filepath.SplitList(c.Getenv("PATH"))...) {
		if abs, err := filepath.Abs(filepath.Join(dir, name)); err == nil {
			if _, err := exec.LookPath(abs); err == nil {
				return abs, true
			}
		}
	}
	return "", false
}
