// Package advice checks the commands that errors, hints and the web UI print. It finds them in
// the string literals of the source, so it needs no list that could become incomplete.
package advice

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// sourceDirs have the code whose texts users see.
var sourceDirs = []string{"client", "cmd", "consensus", "drill", "internal", "server", "store"}

// unknown replaces the parts of a text that are computed at run time.
const unknown = "VALUE"

// Check fails the test for each command in the module at dir that the program of newRoot would
// not parse. It also fails if it finds fewer commands than least.
func Check(t *testing.T, dir string, newRoot func() *cobra.Command, least int) {
	t.Helper()
	root := newRoot()
	found := 0
	for _, sub := range sourceDirs {
		err := filepath.WalkDir(filepath.Join(dir, sub), func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			texts, err := textsOf(path, root.Name())
			for _, line := range commandsIn(root, texts) {
				found++
				if err := Parse(newRoot(), line); err != nil {
					t.Errorf("%s: %s: %v", path, line, err)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found < least {
		t.Errorf("found %d commands, want at least %d", found, least)
	}
}

var (
	formatVerb  = regexp.MustCompile(`%(\[\d\])?[a-z]`)
	expression  = regexp.MustCompile(`\$\{[^${}]*\}`)
	jsLiteral   = regexp.MustCompile("`[^`\n]*`|\"[^\"\n]*\"")
	shellWord   = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)
	placeholder = regexp.MustCompile(`[A-Z]`)
)

// textsOf returns the texts in a source file that mention program.
func textsOf(path, program string) (texts []string, err error) {
	isGo := strings.HasSuffix(path, ".go") && !strings.Contains(filepath.Base(filepath.Dir(path)), "test") && !strings.HasSuffix(path, "_test.go")
	if !isGo && !strings.HasSuffix(path, ".js") {
		return nil, nil
	}
	data, err := os.ReadFile(path)
	source := string(data)
	if err != nil || !strings.Contains(source, program+" ") && !strings.Contains(source, "Invocation()") {
		return nil, err
	}
	if isGo {
		return goTexts(source)
	}
	for expression.MatchString(source) {
		source = expression.ReplaceAllString(source, unknown)
	}
	for _, literal := range jsLiteral.FindAllString(source, -1) {
		texts = append(texts, literal[1:len(literal)-1])
	}
	return texts, nil
}

// goTexts returns the strings of a Go file. It omits the examples of help texts, which other
// tests run.
func goTexts(source string) (texts []string, err error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			key, ok := n.Key.(*ast.Ident)
			return !ok || !strings.HasPrefix(key.Name, "Example")
		case *ast.CallExpr:
			if i := slices.IndexFunc(n.Args, isInvocation); i > 0 {
				texts = append(texts, withProgram(textOf(n.Args[0]), i))
			}
		case *ast.BinaryExpr:
			if n.Op == token.ADD {
				texts = append(texts, formatVerb.ReplaceAllString(textOf(n), unknown))
				return false
			}
		case *ast.BasicLit:
			texts = append(texts, formatVerb.ReplaceAllString(textOf(n), unknown))
		}
		return true
	})
	return texts, nil
}

// textOf returns the value of a string literal, or of a sum that contains some.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	}
	return unknown
}

// isInvocation reports whether e calls Env.Invocation, which returns the beginning of a command.
func isInvocation(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	return ok && method.Sel.Name == "Invocation"
}

// withProgram fills in a format whose nth argument, counted from 1, is the program.
func withProgram(format string, nth int) string {
	i := 0
	return formatVerb.ReplaceAllStringFunc(format, func(string) string {
		i++
		if i == nth {
			return "doozer"
		}
		return unknown
	})
}

// commandsIn returns the command lines of root in texts. A command is in quotes, or it begins a
// line or follows a colon, and continues with a verb or flag.
func commandsIn(root *cobra.Command, texts []string) (lines []string) {
	name := root.Name()
	command := regexp.MustCompile(`(?m)'(` + name + `\s[^']*)'|"(` + name + `\s[^"]*)"|(?:^ *|[:;|] )(` + name + ` (\S+)[^\n|;']*(?:'[^'\n]*'[^\n|;']*)*)`)
	for _, text := range texts {
		for _, m := range command.FindAllStringSubmatch(text, -1) {
			if m[3] == "" || strings.HasPrefix(m[4], "-") || verbOf(root, m[4]) != nil {
				lines = append(lines, m[1]+m[2]+m[3])
			}
		}
	}
	return lines
}

// verbOf returns the verb of cmd that has a name, or nil.
func verbOf(cmd *cobra.Command, name string) *cobra.Command {
	cmd.InitDefaultHelpCmd()
	for _, verb := range cmd.Commands() {
		if verb.Name() == name || verb.HasAlias(name) {
			return verb
		}
	}
	return nil
}

// Parse returns an error if line has a verb, flag, value or argument that root doesn't accept.
// Words with capitals stand for any value. Advice may name only the beginning of a command, so
// missing arguments, and a missing value at the end, are no error.
func Parse(root *cobra.Command, line string) error {
	words := shellWord.FindAllString(line, -1)[1:]
	cmd := root
	for len(words) > 0 && cmd.HasSubCommands() && !strings.HasPrefix(words[0], "-") {
		if placeholder.MatchString(words[0]) {
			return nil
		}
		if cmd = verbOf(cmd, words[0]); cmd == nil {
			return fmt.Errorf("unknown verb %s", words[0])
		}
		words = words[1:]
	}
	cmd.InitDefaultHelpFlag()
	cmd.InheritedFlags() // adds them to Flags
	if i := slices.IndexFunc(words, func(w string) bool { return w == "--" || w[0] == '>' || w == "|" }); i >= 0 {
		words = words[:i]
	}
	args, err := parseFlags(cmd.Flags(), words)
	if err != nil || len(args) == 0 {
		return err
	}
	if err := cmd.ValidateArgs(args); err != nil && !strings.HasPrefix(err.Error(), "missing") {
		return err
	}
	return nil
}

// parseFlags sets the flags in words, and returns the other words.
func parseFlags(flags *pflag.FlagSet, words []string) (args []string, err error) {
	for len(words) > 0 {
		word := words[0]
		words = words[1:]
		if word == "-" || word[0] != '-' {
			args = append(args, word)
			continue
		}
		name, value, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
		flag := flags.Lookup(name)
		if len(word) == 2 {
			flag = flags.ShorthandLookup(name)
		}
		switch {
		case flag == nil:
			return nil, errors.New("unknown flag " + word)
		case hasValue:
		case flag.NoOptDefVal != "":
			value = flag.NoOptDefVal
		case len(words) == 0:
			return args, nil
		default:
			value, words = words[0], words[1:]
		}
		if !placeholder.MatchString(value) {
			if err := flags.Set(flag.Name, strings.Trim(value, `'"`)); err != nil {
				return nil, err
			}
		}
	}
	return args, nil
}
