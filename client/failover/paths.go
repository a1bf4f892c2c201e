package failover

import (
	"fmt"
	"strconv"
	"strings"
)

// Dir is the directory of all groups.
const Dir = "/redis"

// secretDir contains the secret of each group, which only the group's agents may
// read. It is outside Dir because clients read Dir.
const secretDir = "/redis-secret"

// Paths returns the paths of a group's files. Its value is the group's name.
type Paths string

// PathsOf returns the paths of a group. It returns ErrBadName unless the name has 1
// to 63 of a-z, A-Z, 0-9, '.', '_' and '-' and begins with a letter or digit.
func PathsOf(group string) (Paths, error) {
	if err := checkName("group", group); err != nil {
		return "", err
	}
	return Paths(group), nil
}

// CheckNode checks the name of a node. The rules are the same as for groups.
func CheckNode(name string) error { return checkName("server", name) }

func checkName(what, name string) error {
	ok := len(name) > 0 && len(name) <= 63
	for i, c := range []byte(name) {
		alnum := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		ok = ok && (alnum || i > 0 && strings.IndexByte("._-", c) >= 0)
	}
	if !ok {
		return fmt.Errorf("%w of a %s: %q is not 1 to 63 of a-z, A-Z, 0-9, '.', '_', '-', beginning with a letter or digit", ErrBadName, what, name)
	}
	return nil
}

func (p Paths) dir() string { return Dir + "/" + string(p) }

// Glob returns a pattern that matches all files of the group.
func (p Paths) Glob() string { return p.dir() + "/**" }

// Conf returns the path of the settings.
func (p Paths) Conf() string { return p.dir() + "/conf" }

// Register returns the path of the register.
func (p Paths) Register() string { return p.dir() + "/master" }

// Cmd returns the path of the operator's command.
func (p Paths) Cmd() string { return p.dir() + "/cmd" }

// Secret returns the path of the key that authenticates the agents of the group to
// each other.
func (p Paths) Secret() string { return secretDir + "/" + string(p) }

// Node returns the path of a node's addresses.
func (p Paths) Node(name string) string { return p.dir() + "/node/" + name }

// Stat returns the path of a node's state.
func (p Paths) Stat(name string) string { return p.dir() + "/stat/" + name }

// Floor returns the path of the floor that a node knows. See Position.
func (p Paths) Floor(name string) string { return p.dir() + "/held/" + name }

// Spare returns the path of the file that keeps room for a node's writes.
func (p Paths) Spare(name string) string { return p.dir() + "/spare/" + name }

// Bid returns the path of a node's bid in the election of an epoch.
func (p Paths) Bid(epoch int64, name string) string {
	return p.dir() + "/bid/" + strconv.FormatInt(epoch, 10) + "/" + name
}

// Hist returns the path of the record of the failover that began at an epoch.
func (p Paths) Hist(epoch int64) string {
	return p.dir() + "/hist/" + strconv.FormatInt(epoch, 10)
}

// parseEpoch parses an epoch in a path that Bid or Hist returned.
func parseEpoch(name string) (int64, bool) {
	n, err := strconv.ParseInt(name, 10, 64)
	return n, err == nil && n > 0 && strconv.FormatInt(n, 10) == name
}
