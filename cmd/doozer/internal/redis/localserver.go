package redis

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// localServer is a redis-server for which this process is the agent.
type localServer struct {
	group, redis, announce, name, authFile, dir string
	priority                                    int
}

// valueFlag is a flag with values for all groups (VALUE) or for one group
// (GROUP=VALUE). The last value takes precedence.
type valueFlag struct {
	name   string
	number bool // the values must be numbers
	values []string
}

func (f *valueFlag) String() string { return strings.Join(f.values, " ") }
func (f *valueFlag) Type() string   { return "string" }

func (f *valueFlag) Set(s string) error {
	if f.number {
		if _, err := strconv.Atoi(s[strings.Index(s, "=")+1:]); err != nil {
			return err
		}
	}
	f.values = append(f.values, s)
	return nil
}

// valueFor returns the value for a group, and whether it was given for that group
// alone. With --group, groups is nil, and values are not split at "=".
func (f *valueFlag) valueFor(group string, groups []string) (value string, own bool, err error) {
	for _, v := range f.values {
		name, rest, ok := strings.Cut(v, "=")
		switch {
		case groups == nil || !ok || checkGroup(name) != nil:
			if !own {
				value = v
			}
		case name == group:
			value, own = rest, true
		case !slices.Contains(groups, name):
			return "", false, cli.Usagef("--%s %s: group %s has no --redis", f.name, v, name)
		}
	}
	return value, own, nil
}

// localServers returns all servers that the command line names: a single one with
// --group, otherwise one for each --redis GROUP=HOST:PORT.
func (f *agentFlags) localServers() ([]localServer, error) {
	if f.group != "" {
		if len(f.redis.values) == 0 {
			return nil, cli.Usagef("missing flag --redis")
		}
		redis, _, _ := f.redis.valueFor(f.group, nil)
		if strings.Contains(redis, "=") {
			return nil, cli.Usagef("--redis %s already names its group: remove --group", redis)
		}
		srv, err := f.localServer(f.group, redis, nil)
		return []localServer{srv}, err
	}
	var groups, addrs []string
	for _, v := range f.redis.values {
		group, redis, ok := strings.Cut(v, "=")
		switch {
		case !ok:
			return nil, cli.Usagef("missing flag --group")
		case slices.Contains(groups, group):
			return nil, cli.Usagef("--redis names two servers of group %s: run a separate agent for each", group)
		}
		groups = append(groups, group)
		addrs = append(addrs, redis)
	}
	if len(groups) == 0 {
		return nil, cli.Usagef("missing flag --group")
	}
	var list []localServer
	for i, group := range groups {
		srv, err := f.localServer(group, addrs[i], groups)
		if err != nil {
			return nil, err
		}
		list = append(list, srv)
	}
	return list, nil
}

// localServer returns the settings of one server, with defaults for those that were not
// given.
func (f *agentFlags) localServer(group, redis string, groups []string) (localServer, error) {
	srv := localServer{group: group, redis: redis, priority: 100}
	if err := checkGroup(group); err != nil {
		return srv, cli.Usagef("%w", err)
	}
	var wrong error
	get := func(flag *valueFlag) (value string, own bool) {
		value, own, err := flag.valueFor(group, groups)
		wrong = cmp.Or(wrong, err)
		return value, own
	}
	srv.announce, _ = get(&f.announce)
	srv.name, _ = get(&f.name)
	srv.authFile, _ = get(&f.authFile)
	priority, _ := get(&f.priority)
	dir, ownDir := get(&f.dir)
	if wrong != nil {
		return srv, wrong
	}
	if priority != "" {
		var err error
		if srv.priority, err = strconv.Atoi(priority); err != nil || srv.priority < 0 || srv.priority > 1<<20 {
			return srv, cli.Usagef("--priority must be between 0 and %d", 1<<20)
		}
	}
	srv.announce = announceAddr(srv.announce, redis)
	if srv.name == "" {
		srv.name = strings.ToLower(strings.Trim(strings.NewReplacer(":", "-", "[", "", "]", "").Replace(srv.announce), "-"))
	}
	if err := failover.CheckNode(srv.name); err != nil {
		return srv, cli.Usagef("%w", err)
	}
	switch {
	case dir == "":
		home, err := os.UserHomeDir()
		if err != nil {
			return srv, cli.Usagef("missing flag --dir: %w", err)
		}
		srv.dir = filepath.Join(home, ".local/state/doozer-redis", group, srv.name)
	case groups != nil && !ownDir:
		srv.dir = filepath.Join(dir, group)
	default:
		srv.dir = dir
	}
	return srv, nil
}

// announceAddr returns the address of --announce, with the port of redis if it has
// none. The default is redis.
func announceAddr(addr, redis string) string {
	if addr == "" {
		return redis
	}
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	_, port, err := net.SplitHostPort(redis)
	if err != nil {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), port)
}
