package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/version"
)

// pageName is the document with the results of the table. The text between
// "<!-- bench NAME -->" and "<!-- /bench -->" is generated; see block.
const pageName = "performance.md"

const markStart, markEnd = "<!-- bench ", "<!-- /bench -->"

// pageWidth is the width at which the prose of the page is wrapped.
const pageWidth = 100

// blockFunc returns the new text of a block, and reports whether it knows that name.
type blockFunc func(name, old string) (string, bool)

func keepBlock(_, old string) (string, bool) { return old, true }

// writePage updates the page, if -docs is set.
func (c *comparison) writePage() error { return updatePage(c.docs, c.block) }

// updatePage replaces the blocks of the page in dir. It does nothing if dir is "".
func updatePage(dir string, block blockFunc) error {
	if dir == "" {
		return nil
	}
	text, err := renderPage(dir, nameMachineOnce(block))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, pageName), []byte(text), 0o644)
}

// sameMachine stands for the machine of the block "run".
const sameMachine = "Machine: as at the top"

// machineName matches the description of a machine without the speed of its disk, which differs
// in every run.
var machineName = regexp.MustCompile(`Machine: .*, data on [^,]+`)

// nameMachineOnce wraps block, so that the blocks after "run" don't repeat its machine.
func nameMachineOnce(block blockFunc) blockFunc {
	var top string // the machine of "run"
	return func(name, old string) (string, bool) {
		text, ok := block(name, old)
		if name == "run" {
			top = machineName.FindString(unwrap(text))
			return text, ok
		}
		table, note, _ := strings.Cut(text, "\n\n")
		if top == "" || !strings.Contains(note, "Machine:") {
			return text, ok
		}
		note = strings.Replace(unwrap(note), top+",", sameMachine+",", 1)
		return table + "\n\n" + wrap("", note), ok
	}
}

// unwrap returns text as one line.
func unwrap(text string) string { return strings.Join(strings.Fields(text), " ") }

// renderPage returns the page in dir with its blocks replaced.
func renderPage(dir string, block blockFunc) (string, error) {
	path := filepath.Join(dir, pageName)
	data, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	parts := strings.Split(string(data), markStart)
	for i := 1; i < len(parts); i++ {
		name, rest, ok1 := strings.Cut(parts[i], " -->\n")
		old, rest, ok2 := strings.Cut(rest, markEnd)
		if !ok1 || !ok2 {
			return "", fmt.Errorf("%s: a block of figures has no end", path)
		}
		text, ok := block(name, old)
		if !ok {
			return "", fmt.Errorf("%s: there is no block %q", path, name)
		}
		parts[i] = name + " -->\n" + text + markEnd + rest
	}
	return strings.Join(parts, markStart), nil
}

// block is the blockFunc of the table. It replaces the blocks of pageParts together, so that they
// never mix two runs. Each of separateParts is replaced alone, and names its run.
func (c *comparison) block(name, old string) (string, bool) {
	if part := c.onlyPart(); part != "" && name != part {
		return old, true
	}
	if slices.Contains(separateParts, name) && c.onlyPart() == "" || name == "redis" && c.trials == 0 {
		return old, true // not measured
	}
	run := wrap("", fmt.Sprintf("Commit %s beside etcd %s, built with %s. Machine: %s.",
		c.Revision, version.Version, runtime.Version(), c.Machine))
	switch name {
	case "run":
		return run, true
	case mainPart, alonePart, shellPart, memoryPart, millionPart, backupPart, morePart:
		var note string
		if name == c.onlyPart() { // the block "run" describes another run
			note = fmt.Sprintf("%sRounds: %d.\n", run, c.rounds)
		}
		if name == memoryPart {
			note += wrap("", c.memoryMethod())
		}
		if note != "" {
			note = "\n" + note
		}
		return c.table(name) + note, true
	case "redis":
		return c.redisTable() + "\n" + wrap("", c.redisMethod()), true
	case "method":
		var text string
		for _, item := range c.method() {
			text += wrap("- ", c.expand(item))
		}
		return text, true
	}
	return "", false
}

// method returns the statements of the method.
func (c *comparison) method() []string {
	return []string{
		fmt.Sprintf(`Each figure is the median of %d rounds, rounded to two digits.
		The systems take turns within a round, with
		fresh nodes, release builds and default settings. Every acknowledged write is on the disks of a majority, and
		every read is linearizable.`, c.rounds),
		`A ratio is the geometric mean of the ratios within each round, so it can differ from the ratio of
		the medians. Its 95 % confidence interval follows in parentheses. If that includes 1, the table
		says "no clear difference" instead.`,
		fmt.Sprintf(`A rate is measured for %v after a warm-up of %v, on $keys files of %d random bytes, or on %d
		of 64 KiB. Each caller waits for its response. 64 callers share 16 connections, and 1000 share 100.
		A list returns names without values.`, c.For, c.Warm, tableValue, largeFiles),
		`Doozer's callers use the leader, unless the row says otherwise. For etcd, rows with many callers run twice: with callers at the leader,
		and spread over the nodes. The better rate counts. The clients of doozer's etcd port are spread.`,
		`Peak memory is the highest resident memory of each process, summed over the three nodes.`,
		fmt.Sprintf(`Each idle program has its own client, a watch, and a session or lease with a TTL of %v.
		They share a process, and are observed for %v.`, lockTTL, c.Idle),
		`An outage is the longest time between two successful writes of 12 callers. The leader hangs by
		SIGSTOP, so its connections stay open. The election timeouts are the defaults: 500 ms for doozer,
		and 1,000 ms for etcd. So the row of the hung leader mostly compares these settings.`,
	}
}

// memoryMethod returns the method of memoryPart.
func (c *comparison) memoryMethod() string {
	return fmt.Sprintf(`1000 callers write; the nodes then rest for %.0f minutes. A full history is %d rewrites
	of each file, with 1 KiB. Etcd compacts never, or every %v.`, c.Rest.Minutes(), rewrites, etcdRetention)
}

// wrap returns text as a paragraph of pageWidth columns. The first line begins with
// prefix, and the others are indented by as much.
func wrap(prefix, text string) string {
	var b strings.Builder
	line := prefix
	for i, word := range strings.Fields(text) {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line+" "+word) > pageWidth:
			b.WriteString(line + "\n")
			line = strings.Repeat(" ", len(prefix)) + word
		default:
			line += " " + word
		}
	}
	return b.String() + line + "\n"
}
