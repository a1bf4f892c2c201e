package access

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/store"
)

// Dir is the directory of the access rules. Each identity has a file with its name.
const Dir = "/ctl/access"

// Limits of a rule file. They keep checks fast, because each request is compared
// with the globs of its identity.
const (
	maxText  = 64 << 10      // bytes
	maxLines = 1000          // not counting comments and empty lines
	maxName  = 64            // bytes
	maxLimit = 1_000_000_000 // requests a second
)

// Rule is a decoded rule file.
type Rule struct {
	// Name is the name of the identity and of the file.
	Name string
	// Credentials are the key, token and cert lines, with a single space: "key
	// sha256:...".
	Credentials []string
	// Until has the expiry times of the Credentials that expire.
	Until map[string]time.Time
	// Read has the globs of the files that the identity may read.
	Read []*store.Glob
	// Write has the globs of the files that it may write, and also read.
	Write []*store.Glob
	// Except has the globs of files that Read and Write don't include. Files below a match are
	// excepted too.
	Except []*store.Glob
	// Locks are globs of the names of locks that the identity may hold.
	Locks []string
	// Session permits sessions without locks.
	Session bool
	// Admin grants all rights. Only admins can change rules.
	Admin bool
	// Limit is the maximum number of requests per second on each node. Zero means
	// no limit.
	Limit int

	issued   map[string]time.Time // of the Credentials that follow a line of IssuedLine
	locks    []lockFiles          // of Locks
	excepted []*store.Glob        // Except, after expandExceptions
	// neverExcepted are the readable files to which Except does not apply.
	neverExcepted []*store.Glob
}

// CheckName returns an error if name is not a valid name for an identity. The
// history also names addresses and nodes as authors. The allowed characters ensure
// that no identity can have the same name as one of them.
func CheckName(name string) error {
	ok := name != "" && len(name) <= maxName && name[0] != '.' && name[0] != '-'
	for _, c := range name {
		ok = ok && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune("._@-", c))
	}
	if !ok {
		return fmt.Errorf("%q is no name for an identity: use 1 to %d letters, digits, and . _ @ - behind the first", name, maxName)
	}
	return nil
}

// Parse decodes the rule file called name. An error names the invalid line and
// explains how to fix it.
func Parse(name, text string) (*Rule, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	if len(text) > maxText {
		return nil, fmt.Errorf("the file has %d bytes; a rule can have at most %d: remove credentials or rights that are no longer needed", len(text), maxText)
	}
	r := &Rule{Name: name, issued: map[string]time.Time{}}
	var issued time.Time // according to the previous line
	lines, n := 0, 0
	for line := range strings.SplitSeq(text, "\n") {
		n++
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			issued = parseIssued(line)
			continue
		}
		lines++
		if lines > maxLines {
			return nil, fmt.Errorf("line %d: a rule can have at most %d lines", n, maxLines)
		}
		if err := r.parseLine(words); err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if isCredential(words[0]) && !issued.IsZero() {
			r.issued[r.Credentials[len(r.Credentials)-1]] = issued
		}
		issued = time.Time{}
	}
	if r.Admin && len(r.Except) > 0 {
		return nil, errors.New("a rule with an admin line can't have exceptions: admins can change their own rule")
	}
	r.neverExcepted = append(r.lockGlobs(), publicGlobs...)
	r.excepted = expandExceptions(r.Except)
	return r, nil
}

// keywords maps the first word of each kind of line to the number of its arguments.
//
// A node that does not know a keyword rejects the whole rule. So a new kind of line
// never gives a client more rights on a node with an older version.
var keywords = map[string]int{
	"key": 1, "token": 1, "cert": 1, "read": 1, "write": 1, "except": 1, "lock": 1, "limit": 1, "admin": 0, "session": 0,
}

func (r *Rule) parseLine(words []string) error {
	word, args := words[0], words[1:]
	want, ok := keywords[word]
	if !ok {
		return fmt.Errorf("%q is unknown: a line begins with key, token, cert, read, write, except, lock, session, limit or admin", word)
	}
	if isCredential(word) && len(args) == 3 && args[1] == "until" {
		return r.parseCredential(word, args[0], args[2])
	}
	if len(args) != want {
		return fmt.Errorf("%q takes %s, but this line has %d", word, [...]string{"no argument", "one argument"}[want], len(args))
	}
	switch word {
	case "admin":
		r.Admin = true
	case "session":
		r.Session = true
	case "limit":
		number, ok := strings.CutSuffix(args[0], "/s")
		n, err := strconv.Atoi(number)
		if !ok || err != nil || n < 1 || n > maxLimit {
			return fmt.Errorf("limit %s: use 1 to %d requests per second, such as 500/s", args[0], maxLimit)
		}
		r.Limit = n
	case "lock":
		return r.parseLock(args[0])
	case "read", "write", "except":
		g, err := store.CompileGlob(args[0])
		if err != nil {
			return fmt.Errorf("%s: %w: write a path, or a glob such as /app/**", word, err)
		}
		globs := map[string]*[]*store.Glob{"read": &r.Read, "write": &r.Write, "except": &r.Except}[word]
		*globs = append(*globs, g)
	default:
		return r.parseCredential(word, args[0], "")
	}
	return nil
}

// isCredential reports whether a line that begins with word has a credential.
func isCredential(word string) bool { return word == "key" || word == "token" || word == "cert" }

// parseCredential adds a credential, which expires at the time until. An empty until
// means never.
func (r *Rule) parseCredential(word, value, until string) error {
	if err := checkCredential(word, value); err != nil {
		return err
	}
	credential := word + " " + value
	r.Credentials = append(r.Credentials, credential)
	if until == "" {
		return nil
	}
	t, err := time.Parse(time.RFC3339, until)
	if err != nil {
		return fmt.Errorf("%s: until %s: write a time such as 2027-03-31T00:00:00Z", word, until)
	}
	if r.Until == nil {
		r.Until = map[string]time.Time{}
	}
	r.Until[credential] = t
	return nil
}

// checkCredential returns an error if value is not a valid argument of word.
func checkCredential(word, value string) error {
	if word == "cert" {
		return nil
	}
	hash, ok := strings.CutPrefix(value, hashPrefix)
	if b, err := base64.RawURLEncoding.DecodeString(hash); !ok || err != nil || len(b) != sha256.Size {
		return fmt.Errorf("%s %s: use %s and 43 characters, as printed by \"doozer access add\"", word, value, hashPrefix)
	}
	return nil
}

// hashPrefix is the prefix of the hashes of keys and tokens.
const hashPrefix = "sha256:"

// HashToken returns the argument of a token line for the secret token. Tokens are
// long and random, so a plain hash protects them.
func HashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hashPrefix + base64.RawURLEncoding.EncodeToString(sum[:])
}

// Text returns the rule in the format that Parse reads.
func (r *Rule) Text() string {
	var b strings.Builder
	for _, credential := range r.Credentials {
		if t, ok := r.issued[credential]; ok {
			b.WriteString(IssuedLine(t))
		}
		word, value, _ := strings.Cut(credential, " ")
		fmt.Fprintf(&b, "%-6s %s", word, value)
		if t, ok := r.Until[credential]; ok {
			b.WriteString(" until " + t.Format(time.RFC3339))
		}
		b.WriteByte('\n')
	}
	for _, line := range r.globLines() {
		for _, g := range line.globs {
			fmt.Fprintf(&b, "%-6s %s\n", line.word, g)
		}
	}
	if r.Session {
		b.WriteString("session\n")
	}
	if r.Limit > 0 {
		fmt.Fprintf(&b, "limit  %d/s\n", r.Limit)
	}
	if r.Admin {
		b.WriteString("admin\n")
	}
	return b.String()
}

// globLine has the arguments of all lines with the same keyword.
type globLine struct {
	word  string
	globs []string
}

func (r *Rule) globLines() []globLine {
	return []globLine{{"read", texts(r.Read)}, {"write", texts(r.Write)}, {"except", texts(r.Except)}, {"lock", r.Locks}}
}

func texts(globs []*store.Glob) (list []string) {
	for _, g := range globs {
		list = append(list, g.String())
	}
	return list
}

// Rights describes the rights that the rule grants. It names at most five globs for
// each right.
func (r *Rule) Rights() string {
	if r.Admin {
		return "everything"
	}
	var parts []string
	for _, line := range r.globLines() {
		if len(line.globs) == 0 {
			continue
		}
		text := line.word + " " + strings.Join(line.globs[:min(5, len(line.globs))], " ")
		if more := len(line.globs) - 5; more > 0 {
			text += fmt.Sprintf(" and %d more", more)
		}
		parts = append(parts, text)
	}
	if r.Session {
		parts = append(parts, "session")
	}
	if parts == nil {
		return "nothing"
	}
	return strings.Join(parts, ", ")
}
