package deployment

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// command is a command that the manual shows.
type command struct {
	host, user string // from the prompt; host may be empty
	text       string
	hasOutput  bool // the page shows its output
}

// prompt matches the first line of a command, such as "h1# ls" or "$ ls".
var prompt = regexp.MustCompile(`^(\w*)([#$]) (.*)`)

// between returns the text of a page from the end of start to the next occurrence of end.
func between(t *testing.T, page, start, end string) string {
	t.Helper()
	_, rest, _ := strings.Cut(readFile(t, "../../"+page), start)
	text, _, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s has no text between %q and %q", page, start, end)
	}
	return text
}

// codeBlocks returns the commands in each code block of text.
func codeBlocks(text string) (blocks [][]command) {
	for i, part := range strings.Split(text, "```") {
		if i%2 == 1 {
			blocks = append(blocks, parseBlock(part))
		}
	}
	return blocks
}

func parseBlock(block string) (commands []command) {
	var last *command
	for line := range strings.SplitSeq(strings.TrimSpace(block), "\n") {
		m := prompt.FindStringSubmatch(line)
		switch {
		case last != nil && isIncomplete(last.text):
			last.text += "\n" + line
		case m != nil:
			user := "root"
			if m[2] == "$" {
				user = "me"
			}
			commands = append(commands, command{host: m[1], user: user, text: m[3]})
			last = &commands[len(commands)-1]
		case last != nil:
			last.hasOutput = true
		}
	}
	return commands
}

// isIncomplete reports whether a command continues on the next line.
func isIncomplete(text string) bool {
	switch {
	case strings.Contains(text, "<<"):
		return !strings.HasSuffix(text, "\nEND")
	case strings.HasPrefix(text, "for "):
		return !strings.HasSuffix(text, "done")
	}
	return strings.HasSuffix(text, `\`)
}

// enter runs a command of the manual. One with output shows a state, so it is repeated
// until it succeeds. All others must succeed at once.
func (h *host) enter(t *testing.T, c command) {
	t.Helper()
	t.Logf("%s@%s: %s", c.user, h.name, c.text)
	run := func() error {
		_, err := h.tryAs(c.user, c.text)
		return err
	}
	if c.hasOutput {
		retry(t, c.text, run)
		return
	}
	if err := run(); err != nil {
		t.Fatal(err)
	}
}

// follow runs the commands in text, each on the host in its prompt (default: h4). It
// repeats a block for h1 on h2 and h3, with the changes that the pages ask for.
func (s *site) follow(t *testing.T, text string) {
	t.Helper()
	for _, block := range codeBlocks(text) {
		if len(block) > 0 && block[0].host == "h1" {
			s.enterOnNodes(t, block)
			continue
		}
		for _, c := range block {
			switch {
			case c.text == "make -C ~/doozer dist SYSTEMS=linux/amd64": // has run outside, where Go is
				shell(t, `mkdir -p "$2/dist"
					cp -r "$1" "$2/dist/out"
					cp -r ../../packaging "$2"`, s.dist, s.admin.root+"/root/doozer")
			case strings.HasPrefix(c.text, "GOBIN=/usr/local/bin go install "): // likewise
				shell(t, `cp "$1/oauth2-proxy" "$2/usr/local/bin"`, os.Getenv(loginEnv), s.admin.root)
			case c.host == "mon":
				s.monitor.enter(t, c)
			case c.host == "":
				s.admin.enter(t, c)
			case c.host == "app":
				if strings.HasSuffix(c.text, "worker.py") { // never exits
					c.text = "PYTHONUNBUFFERED=1 " + c.text + " >worker.log 2>&1 &"
				}
				s.app.enter(t, c)
			default:
				t.Fatalf("unexpected host %s in the prompt of %q", c.host, c.text)
			}
		}
	}
}

func (s *site) enterOnNodes(t *testing.T, block []command) {
	t.Helper()
	for i, h := range s.nodes {
		name := "abc"[i : i+1]
		own := strings.NewReplacer(
			"a.node", name+".node",
			"--name a", "--name "+name,
			"--redis 10.0.0.1", "--redis "+h.ip,
		)
		for _, c := range block {
			c.text = own.Replace(c.text)
			h.enter(t, c)
		}
	}
}
