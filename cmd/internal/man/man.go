// Package man writes the manual pages of a program, based on its --help.
//
// Only builds with the tag dist include it, for make dist. Otherwise, cobra's
// generator would add its Markdown parser to the programs.
package man

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

// Write writes a manual page for root and for each of its commands to dir, which it
// creates if necessary. date appears on the pages.
func Write(root *cobra.Command, dir, version string, date time.Time) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root.DisableAutoGenTag = true
	prepare(root)
	return doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: version, Manual: "doozer", Date: &date}, dir)
}

// prepare converts the texts to Markdown, which the generator expects.
func prepare(cmd *cobra.Command) {
	cmd.Long = markdown(cmd.Long)
	if rights := cmd.Annotations["rights"]; rights != "" {
		cmd.Long += "\n\nAccess rights, as flags of 'doozer access add':\n\n" + indent(rights)
	}
	if exit := cmd.Annotations["exit"]; exit != "" {
		cmd.Long += "\n\nExit status:\n\n" + indent(exit)
	}
	if cmd.Flags().HasAvailableFlags() {
		cmd.Long += options(cmd)
	}
	for _, sub := range cmd.Commands() {
		prepare(sub)
	}
}

// options describes the flags of a command below the titles of their groups, which
// are in the annotation "group". It returns "" if no flag has a group. Otherwise,
// it hides the flags from the generator, which would list them without titles.
func options(cmd *cobra.Command) string {
	var out strings.Builder
	last := ""
	cmd.InitDefaultHelpFlag()
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		group := f.Annotations["group"]
		if f.Hidden || len(group) == 0 && last == "" {
			return
		}
		if title := append(group, "Other")[0]; title != last {
			last = title
			fmt.Fprintf(&out, "\n\n### %s\n", title)
		}
		if f.Shorthand != "" {
			fmt.Fprintf(&out, "**-%s**, ", f.Shorthand)
		}
		_, usage := pflag.UnquoteUsage(f)
		fmt.Fprintf(&out, "**--%s**=%s\n\t%s\n\n", f.Name, special.Replace(f.DefValue), special.Replace(usage))
		f.Hidden = true
	})
	if last == "" {
		return ""
	}
	return "\n\n# OPTIONS" + out.String()
}

var special = strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "`", "\\`", "<", `\<`, "[", `\[`)

// markdown escapes a text and marks indented lines as code blocks.
func markdown(text string) string {
	var out strings.Builder
	block := false
	for line := range strings.Lines(text) {
		if indented := strings.HasPrefix(line, "  "); indented != block {
			block = indented
			if strings.TrimSpace(line) != "" {
				out.WriteString("\n")
			}
		}
		if block {
			out.WriteString("    " + line)
		} else {
			out.WriteString(special.Replace(line))
		}
	}
	return out.String()
}

func indent(text string) string {
	return "    " + strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n    ") + "\n"
}
