package redis

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// Errors in the command line of redis agent are reported before anything is
// changed.
func TestRedisAgentUsage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	bad := filepath.Join(dir, "auth")
	if err := os.WriteFile(bad, []byte("a b c\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ line, want string }{
		{"redis agent", "missing flag --group"},
		{"redis agent -g g", "missing flag --redis"},
		{"redis agent -g g! --redis h:1", "bad name of a group"},
		{"redis agent -g g --redis h:1 --name a/b", "bad name of a server"},
		{"redis agent -g g --redis h:1 --priority -1", "--priority"},
		{"redis agent -g g --redis h:1 --tls-cert x", "must be used together"},
		{"redis agent -g g --redis h:1 --tls-ca x", "need --tls"},
		{"redis agent -g g --redis h:1 --dir " + dir + " --auth-file " + bad, "the first line"},
		{"redis agent x", "unexpected argument"},
		{"redis agent --redis h:1", "missing flag --group"},
		{"redis agent -g g --redis g=h:1", "remove --group"},
		{"redis agent --redis a=h:1 --redis h:2", "missing flag --group"},
		{"redis agent --redis a=h:1 --redis a=h:2", "two servers of group a"},
		{"redis agent --redis a!=h:1", "bad name of a group"},
		{"redis agent --redis a=h:1 --name b=x", "--name b=x: group b has no --redis"},
		{"redis agent --redis a=h:1 --priority a=x", "--priority"},
		{"redis agent -g g --redis h:1 --sentinel-auth-file x", "need --sentinel"},
		{"redis agent -g g --redis h:1 --sentinel :0 --sentinel-tls-ca x", "must be used together"},
		{"redis agent -g g --redis h:1 --sentinel :0 --announce-sentinel h", "must be host:port"},
		{"redis agent -g g --redis h:1 --announce-web h:2", "--announce-web needs --web"},
	} {
		inv := program.Do("127.0.0.1:1", "", strings.Fields(c.line)...)
		if inv.Status != cli.StatusUsage || !strings.Contains(inv.Stderr.String(), c.want) {
			t.Errorf("%s: status %d, %s", c.line, inv.Status, &inv.Stderr)
		}
	}
}

// lossText summarizes the data that a failover lost.
func TestLostText(t *testing.T) {
	t.Parallel()
	h := failover.Hist{Lost: map[string]failover.DataLoss{
		"a": {Bytes: 90, Commands: 3, File: "lost-g-7.resp"}, "b": {Bytes: 2048, Commands: -1, Keys: 400, File: "kept-g-7.rdb"}, "c": {Bytes: 5, Commands: -1},
	}}
	if got, want := lossText(h), "a: 3 commands, b: a copy of 400 keys, c: 5 B, not saved"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestReadAuth(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "auth")
	for text, want := range map[string][2]string{"secret\n": {"", "secret"}, "user secret\nmore": {"user", "secret"}} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if l, err := readAuth(path); err != nil || l.user != want[0] || l.password != want[1] {
			t.Errorf("%q: %q %v", text, l, err)
		}
	}
	if _, err := readAuth(path + ".none"); err == nil {
		t.Error("no error for a missing file")
	}
}

// Flags can have values for all groups or for one group, and defaults.
func TestPlaces(t *testing.T) {
	t.Parallel()
	flags := func(redis ...string) *agentFlags {
		f := &agentFlags{}
		f.redis.values = redis
		f.dir.values = []string{"/d"}
		return f
	}
	one := flags("h:1")
	one.group = "g"
	one.announce.values = []string{"y:2"}
	one.dir.values = []string{"/d=e"}
	two := flags("a=127.0.0.1:1", "b=127.0.0.1:2")
	two.announce.values = []string{"10.0.0.1", "b=[::1]:9"}
	two.name.values = []string{"n"}
	two.priority.values = []string{"a=0", "7"}
	two.authFile.values = []string{"/etc/x=y"}
	two.dir.values = []string{"b=/b", "/d"}
	for _, tt := range []struct {
		flags *agentFlags
		want  []localServer
	}{
		{flags("a=h:1"), []localServer{{"a", "h:1", "h:1", "h-1", "", "/d/a", 100}}},
		{one, []localServer{{"g", "h:1", "y:2", "y-2", "", "/d=e", 100}}},
		{two, []localServer{
			{"a", "127.0.0.1:1", "10.0.0.1:1", "n", "/etc/x=y", "/d/a", 0},
			{"b", "127.0.0.1:2", "[::1]:9", "n", "/etc/x=y", "/b", 7},
		}},
	} {
		got, err := tt.flags.localServers()
		if err != nil || !slices.Equal(got, tt.want) {
			t.Errorf("%+v, %v, want %+v", got, err, tt.want)
		}
	}
}
