package render

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// A template that doubles a string must reach its limit before the program has used up its memory.
func TestRealDoublingWithLittleMemory(t *testing.T) {
	need.Linux(t, "ulimit -d")
	need.NoRace(t, "its memory would count against the limit")
	doozer := programs.Doozer(t)
	n := program.StartNode(t)
	for _, text := range []string{
		`{{$s := "\\"}}{{range 100}}{{$s = toJson $s}}{{end}}`,
		`{{block "b" "\\<"}}{{template "b" js .}}{{end}}`,
		`{{block "b" "abcd"}}{{template "b" print . .}}{{end}}`,
	} {
		template, result := saveTemplate(t, text)
		out, _ := exec.Command("sh", "-c", `ulimit -d 409600 && exec "$@"`, "sh",
			doozer, "-a", n.Addr, "render", "--once", template, result).CombinedOutput()
		if !strings.Contains(string(out), "a value would exceed 25 MiB") {
			t.Errorf("%s: got %.200q, want the error of the limit", text, out)
		}
	}
}
