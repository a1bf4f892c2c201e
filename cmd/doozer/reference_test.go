package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/reference"
)

// TestReference checks that docs/reference/commands.md is current.
func TestReference(t *testing.T) {
	root := root(cli.New(nil, strings.NewReader(""), io.Discard, io.Discard))
	var index, verbs strings.Builder
	shared := map[string][]string{}
	for _, group := range helpGroups {
		index.WriteString("\n" + reference.Head(group.title, "purpose"))
		fmt.Fprintf(&verbs, "\n## %s\n", group.title)
		for _, verb := range root.Commands() {
			if verb.GroupID == group.id && verb.Name() != "man" { // man exists only for 'make dist'
				index.WriteString(reference.Row(fmt.Sprintf("[`%s`](#doozer-%[1]s)", verb.Name()), verb.Short))
				describeVerb(t, &verbs, verb, shared)
			}
		}
	}
	const page = "commands.md"
	reference.Check(t, page, "index", index.String())
	reference.Check(t, page, "flags", reference.Block(root.PersistentFlags().FlagUsagesWrapped(100)))
	reference.Check(t, page, "rights", rightsTable())
	reference.Check(t, page, "topics", topicSections(t, shared))
	reference.Check(t, page, "verbs", verbs.String())
}

// explainedOnce matches the parts of the help that the top of the page has for all commands.
var explainedOnce = []*regexp.Regexp{
	regexp.MustCompile(`(?m)^\n(Global flags|Access rights, .*):\n(.+\n)+`),
	regexp.MustCompile(`(?m)^  -h, --help .*\n|^\n'doozer .* explains a subcommand\.\n`),
	regexp.MustCompile(`(?m) +reason for the change, shown in the history$`),
	regexp.MustCompile(`(?m)^  (0   done|64  usage|126, 127  the command can't be executed, or was not found)\n`),
	regexp.MustCompile(`(?m)^  0   the command succeeded; otherwise its own exit status, or one of these:\n`),
	regexp.MustCompile(`(?m)^  1   the condition failed; nothing was changed\n`),
	regexp.MustCompile(`(?m)^  2   any (other )?error(; if the outcome is unknown, the message says so)?\n`),
}

// emptyList matches a heading that has lost all its lines.
var emptyList = regexp.MustCompile(`\n(Flags|Exit status):\n(\n|$)`)

// topics are the paragraphs that the help of several commands has, with their first words.
var topics = []struct {
	title  string
	starts []string
}{
	{"Paths and globs", []string{"/app means the file of that name"}},
	{"Times", []string{"A time is local unless"}},
	{"Commands under a lock", []string{
		"The command runs without a shell, in its own", "The environment has DOOZER_LOCK_NAME", "If the store does not respond in time, doozer stops",
	}},
	{"Waiting for a flag", []string{"With --wait GROUP, the command returns"}},
}

// describeVerb writes a section for cmd and for each of its subcommands. It moves the paragraphs
// of topics to shared, by their first words.
func describeVerb(t *testing.T, out io.Writer, cmd *cobra.Command, shared map[string][]string) {
	text := help(t, append(strings.Fields(cmd.CommandPath())[1:], "--help")...)
	for _, part := range explainedOnce {
		text = part.ReplaceAllString(text, "")
	}
	for emptyList.MatchString(text) {
		text = emptyList.ReplaceAllString(text, "$2")
	}
	paragraphs := strings.Split(text, "\n\n")
	var links []string
	for _, topic := range topics {
		title := strings.ToLower(topic.title)
		for _, start := range topic.starts {
			i := slices.IndexFunc(paragraphs, func(p string) bool { return strings.HasPrefix(p, start) })
			if i < 0 {
				continue
			}
			shared[start] = append(shared[start], paragraphs[i])
			paragraphs = slices.Delete(paragraphs, i, i+1)
			links = append(links, fmt.Sprintf("[%s](#%s)", title, strings.ReplaceAll(title, " ", "-")))
		}
	}
	fmt.Fprintf(out, "\n### %s\n\n%s", cmd.CommandPath(), reference.Block(strings.Join(paragraphs, "\n\n")))
	if len(links) > 0 {
		fmt.Fprintf(out, "\nSee %s.\n", strings.Join(slices.Compact(links), ", "))
	}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			describeVerb(t, out, sub, shared)
		}
	}
}

// topicSections returns a section for each topic.
func topicSections(t *testing.T, shared map[string][]string) (sections string) {
	for _, topic := range topics {
		var paragraphs []string
		for _, start := range topic.starts {
			versions := slices.Compact(shared[start])
			if len(versions) != 1 {
				t.Fatalf("the help has %d different paragraphs that begin with %q, want 1: correct it, or topics", len(versions), start)
			}
			paragraphs = append(paragraphs, versions[0])
		}
		sections += fmt.Sprintf("\n## %s\n\n%s", topic.title, reference.Block(strings.Join(paragraphs, "\n\n")))
	}
	return sections
}

func rightsTable() string {
	table := reference.Head("commands", "rights")
	for _, n := range rightsOfVerbs {
		verbs := reference.Code(strings.ReplaceAll(n.verbs, ", ", "`, `"))
		rights := reference.Code(n.rights)
		if n.when != "" {
			verbs += ": " + n.when
		}
		if rights == "" {
			rights = "any key file or access token of the cluster"
		}
		table += reference.Row(verbs, rights)
	}
	return table
}
