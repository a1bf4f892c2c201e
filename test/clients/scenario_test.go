package clients_test

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// positional names the leading arguments of verbs. "of" is the label of an earlier
// request.
var positional = map[string][]string{
	"get": {"path"}, "set": {"path", "value"}, "delete": {"path"}, "update": {"path"},
	"watch": {"glob"}, "next": {"of"}, "follow": {"glob"}, "view": {"of"},
	"follow-service": {"name"}, "follow-leader": {"name"}, "stop-watch": {"of"},
	"lock": {"name"}, "lead": {"name", "addr"}, "join": {"name", "addr"}, "members": {"name"},
	"held": {"of"}, "lock-set": {"of", "path", "value"}, "release": {"of"}, "cancel": {"of"},

	"is": {"driver"}, "await": {"of"}, "pending": {"of"},
	"lose-request": {"prefix"}, "lose-reply": {"prefix"}, "bad-gateway": {"prefix"}, "delay": {"prefix"},

	"history": {"path"}, "queue": {"name"}, "leader": {"name"}, "heartbeats": {"name"},
	"silent": {"name"}, "end-session": {"name"}, "clone-session": {"name"},
	"contend": {"name", "path"},
}

// fields are the arguments or the results of a step, as a scenario writes them.
type fields map[string]string

// scenario is a list of steps. doc.go describes the format.
type scenario struct {
	title   string
	needs   []string
	cluster fields // options of a separate cluster; nil for the shared one
	once    bool
	steps   []step
}

// step is one line of a scenario.
type step struct {
	source        string // file, line number and text
	subject, verb string
	args          fields
	label         string // by which later steps refer to the request
	times         int
	burst         int           // the number of requests to send at once
	within        time.Duration // the limit of the step's duration; zero means patience
	background    bool
	poll          bool
	want          fields // the class of an error is in "error"
}

// readScenarios returns the scenarios of a file.
func readScenarios(path string) ([]*scenario, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var all []*scenario
	for i, line := range strings.Split(string(text), "\n") {
		source := fmt.Sprintf("%s:%d: %s", path, i+1, line)
		words := splitWords(line)
		switch {
		case len(words) == 0:
		case words[0] == "==":
			all = append(all, &scenario{title: strings.Join(words[1:], " ")})
		case len(all) == 0:
			return nil, fmt.Errorf(`%s: a scenario begins with "== title"`, source)
		default:
			if err := all[len(all)-1].add(source, words); err != nil {
				return nil, fmt.Errorf("%s: %w", source, err)
			}
		}
	}
	return all, nil
}

var wordPattern = regexp.MustCompile(`(?:"(?:[^"\\]|\\.)*"|\S)+`)

// splitWords returns the words of a line before its comment. Words keep their quotes.
func splitWords(line string) []string {
	words := wordPattern.FindAllString(line, -1)
	if i := slices.Index(words, "#"); i >= 0 {
		return words[:i]
	}
	return words
}

// add adds a line to the scenario.
func (sc *scenario) add(source string, words []string) (err error) {
	switch words[0] {
	case "needs":
		sc.needs = words[1:]
	case "cluster":
		sc.cluster, err = parseFields(words[1:], nil)
	case "once":
		sc.once = true
	default:
		s := step{source: source}
		err = s.parse(words)
		sc.steps = append(sc.steps, s)
	}
	return err
}

func (s *step) parse(words []string) (err error) {
	if words[len(words)-1] == "&" {
		s.background = true
		words = words[:len(words)-1]
	} else if i := slices.IndexFunc(words, func(w string) bool { return w == "->" || w == "~>" }); i >= 0 {
		var names []string
		if want := words[i+1:]; len(want) > 0 && !strings.Contains(want[0], "=") {
			names = []string{"error"}
		}
		if s.want, err = parseFields(words[i+1:], names); err != nil {
			return err
		}
		s.poll = words[i] == "~>"
		words = words[:i]
	}
	if len(words) < 2 {
		return errors.New("a step needs a subject and a verb")
	}
	s.subject, s.verb = words[0], words[1]
	names := positional[s.verb]
	if s.args, err = parseFields(words[2:], names); err != nil {
		return err
	}
	referable := s.background || slices.Contains([]string{"lock", "lead", "join", "watch", "follow", "follow-service", "follow-leader"}, s.verb)
	s.label = s.args["as"]
	if s.label == "" && referable && len(names) > 0 && names[0] != "of" {
		s.label = s.args[names[0]]
	}
	s.times, s.burst = s.args.number("times", 1), s.args.number("burst", 1)
	if within, ok := s.args["within"]; ok {
		s.within, err = time.ParseDuration(within)
	}
	for _, name := range []string{"as", "times", "burst", "within"} {
		delete(s.args, name)
	}
	return err
}

// parseFields parses a word for each of the names, and then words of the form
// NAME=VALUE. NAME alone means NAME=true.
func parseFields(words, names []string) (fields, error) {
	if len(words) < len(names) {
		return nil, fmt.Errorf("the argument %s is missing", names[len(words)])
	}
	f := fields{}
	for i, word := range words {
		name, value, ok := strings.Cut(word, "=")
		if i < len(names) {
			name, value = names[i], word
		} else if !ok {
			value = "true"
		}
		var err error
		if f[name], err = unquote(value); err != nil {
			return nil, fmt.Errorf("%s: %w", word, err)
		}
	}
	return f, nil
}

// unquote returns the value of a word, of a quoted string, or of "string"*count.
func unquote(word string) (string, error) {
	if !strings.HasPrefix(word, `"`) {
		return word, nil
	}
	count := 1
	if i := strings.LastIndex(word, `"*`); i > 0 {
		var err error
		if count, err = strconv.Atoi(word[i+2:]); err != nil {
			return "", err
		}
		word = word[:i+1]
	}
	text, err := strconv.Unquote(word)
	return strings.Repeat(text, count), err
}

// number returns a numeric field, or absent if the field is missing.
func (f fields) number(name string, absent int) int {
	if n, err := strconv.Atoi(f[name]); err == nil {
		return n
	}
	return absent
}

// String shortens long values.
func (f fields) String() string {
	var words []string
	for name, value := range f {
		words = append(words, fmt.Sprintf("%s=%.200q", name, value))
	}
	slices.Sort(words)
	return strings.Join(words, " ")
}
