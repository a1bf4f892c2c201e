package files

import (
	"os"
	"os/exec"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestRealEdit checks that edit writes exactly the bytes that the editor saves,
// unless another client has changed the file or the editor has failed.
func TestRealEdit(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	dir := t.TempDir()
	env := append(os.Environ(), "DOOZER_URI="+c.URI(), "PATH="+programs.Dir(t)+":"+os.Getenv("PATH"), "TMPDIR="+dir, "VISUAL=")
	for _, script := range []string{
		// The value has no final newline, before and after the edit.
		`doozer set /e old; EDITOR='echo er >>' doozer edit /e; [ "$(doozer get /e | od -c)" = "$(printf older | od -c)" ]`,
		`printf 'a\n' | doozer set /e; EDITOR='echo b >>' doozer edit /e; [ "$(doozer get /e | od -c)" = "$(printf 'a\nb\n' | od -c)" ]`,
		`EDITOR='echo x >' doozer edit /new/file.json 2>told; grep "not valid JSON" told; [ "$(doozer get /new/file.json)" = x ]`,
		`doozer set /j {}; EDITOR='echo , >>' doozer edit /j 2>told || [ $? = 64 ]; [ "$(doozer get /j)" = {} ]; grep 'line 1 is not valid JSON' told`,
		`eval "$(sed -n 's/.*anyway, run: //p' told)"; [ "$(doozer get /j)" = {}, ]; rm -r doozer-edit-*`,
		`doozer set /y.yaml []; EDITOR='echo - a >' doozer edit /y.yaml; [ "$(doozer get /y.yaml)" = '- a' ]`,
		`EDITOR=true doozer edit /e 2>told; grep 'edit /e: nothing was changed' told`,
		`! ls -d doozer-edit-*`, // temporary files are deleted
		`EDITOR='doozer set /e other; echo mine >' doozer edit /e 2>told || [ $? = 1 ]; [ "$(doozer get /e)" = other ]`,
		`[ "$(cat "$(sed -n 's/.*your text was saved in //p' told)")" = mine ]; rm -r doozer-edit-*`,
		`EDITOR='false' doozer edit /e 2>told || [ $? = 2 ]; grep 'editor false: exit status 1; nothing was written' told; ! ls -d doozer-edit-*`,
	} {
		sh := exec.Command("bash", "-e", "-c", script)
		sh.Dir, sh.Env = dir, env
		if out, err := sh.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
}
