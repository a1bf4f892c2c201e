package man

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

// TestWrite checks that a page contains the text of --help, with globs, indented
// blocks, exit statuses and the order of grouped flags unchanged.
func TestWrite(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man")
	root := &cobra.Command{
		Use:  "tool",
		Long: "Tool does *this* to /a/** and\n_that_:\n\n    A  <b>\n    C  [d]\n\nIn the end.",
		Run:  func(*cobra.Command, []string) {},
	}
	root.Flags().SortFlags = false
	for _, f := range [][2]string{{"z", "First"}, {"y", "First"}, {"x", "Second"}} {
		root.Flags().String(f[0], "", "`value` of "+f[0])
		if err := root.Flags().SetAnnotation(f[0], "group", []string{f[1]}); err != nil {
			t.Fatal(err)
		}
	}
	root.AddCommand(&cobra.Command{
		Use:         "sub",
		Short:       "Do it",
		Annotations: map[string]string{"exit": "  0   done\n  64  usage"},
		Run:         func(*cobra.Command, []string) {},
	})
	if err := Write(root, dir, "tool 1", time.Unix(0, 0)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]string{
		"tool.1": {"*this* to /a/** and\n_that_:", "    A  <b>\n    C  [d]\n", "In the end.",
			".SS First", "value of z", "value of y", ".SS Second", "value of x", ".SS Other", "help for tool"},
		"tool-sub.1": {"Exit status", "0   done\n  64  usage"},
	} {
		page, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		text := strings.NewReplacer(`\&`, "", `\-`, "-", `\_`, "_", `\*`, "*").Replace(string(page))
		for _, part := range want {
			_, rest, found := strings.Cut(text, part)
			if !found {
				t.Fatalf("%s lacks %q here:\n%s", name, part, text)
			}
			text = rest
		}
	}
}
