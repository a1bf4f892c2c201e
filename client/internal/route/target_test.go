package route

import (
	"errors"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/keys"
)

// The client uses the nodes listed in the key file, unless the target itself names
// nodes.
func TestNodesOfKeyFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "web.key")
	if err := keys.Init(dir, file, []keys.Member{{Name: "n1", Host: "h1", Client: "h1:8046", Peer: "h1:8047"}}); err != nil {
		t.Fatal(err)
	}
	uri := "doozer:?key=" + url.QueryEscape(file)
	for target, want := range map[string][]string{
		file: {"h1:8046"},
		uri:  {"h1:8046"},
		uri + "&cluster=" + strings.Repeat("0f", clusterIDLen): {"h1:8046"},
		uri + "&ca=h2:1":       {"h2:1"},
		uri + "&srv=h3":        nil,
		uri + "&ca=h2:1&srv=x": {"h2:1"},
	} {
		got, err := ParseTarget(target)
		if err == nil {
			_, err = got.Open(slog.New(slog.DiscardHandler))
		}
		if err != nil || !slices.Equal(got.Addrs, want) || got.Key != file {
			t.Errorf("%s: addresses %q, key %q, %v; want %q", target, got.Addrs, got.Key, err, want)
		}
	}
}

// The line stay of a key file applies unless the target has its own. An update of
// the key file must not add nodes to those that the user named.
func TestStayOfKeyFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "web.key")
	if err := keys.Init(dir, file, []keys.Member{{Name: "n1", Host: "h1", Client: "h1:8046", Peer: "h1:8047"}}); err != nil {
		t.Fatal(err)
	}
	key, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		line, params string
		want         keys.Stay
		bad          string
	}{
		{line: "", want: ""},
		{line: "stay", bad: "line 1: stay must be either named or nearest"},
		{line: "stay here", bad: "named or nearest"},
		{line: "stay nearest", want: keys.StayNearest},
		{line: "stay named", params: "&stay=nearest", want: keys.StayNearest},
		{line: "stay named", params: "&ca=h2:1", want: keys.StayNamed},
	} {
		text := row.line + "\n" + strings.Replace(string(key), "h1:8046", "standby:8046", 1)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := ParseTarget("doozer:?key=" + url.QueryEscape(file) + row.params)
		if err == nil {
			_, err = got.Open(slog.New(slog.DiscardHandler))
		}
		if got.Stay != row.want || (err != nil) != (row.bad != "") || err != nil && !strings.Contains(err.Error(), row.bad) {
			t.Errorf("%+v: stay %q, %v", row, got.Stay, err)
		}
	}
	if changed, err := keys.UpdateClient(dir, file); changed || err != nil {
		t.Errorf("update of a file with named nodes: changed %v, %v", changed, err)
	}
}

func TestParseTarget(t *testing.T) {
	for _, test := range []struct {
		target  string
		want    []string
		bad     string // part of the error
		cluster string
	}{
		{target: "a:1", want: []string{"a:1"}},
		{target: "a:1,b:2", want: []string{"a:1", "b:2"}},
		{target: " a:1 , b:2,,a:1", want: []string{"a:1", "b:2"}},
		{target: "[::1]:8046", want: []string{"[::1]:8046"}},
		{target: "doozer:8046", want: []string{"doozer:8046"}},
		{target: "doozer:8046,b:2", want: []string{"doozer:8046", "b:2"}},
		{target: "doozer:80x", bad: `bad port "80x"`},
		{target: "doozer:?ca=a:1", want: []string{"a:1"}},
		{target: "doozer:?ca=a:1&ca=b:2&ca=a:1", want: []string{"a:1", "b:2"}},
		{target: "doozer:?ca=%5B%3A%3A1%5D:80", want: []string{"[::1]:80"}},
		{
			target:  "doozer:?ca=a:1&cluster=000102030405060708090a0b0c0d0e0F",
			want:    []string{"a:1"},
			cluster: "\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f",
		},
		{target: "doozer:?ca=a:1&cluster=", bad: "32 hex digits"},
		{target: "doozer:?ca=a:1&cluster=00ff", bad: "32 hex digits"},
		{target: "doozer:?ca=a:1&cluster=000102030405060708090a0b0c0d0e0x", bad: "32 hex digits"},
		{target: "doozer:?ca=a:1&cluster=000102030405060708090a0b0c0d0e0f&cluster=000102030405060708090a0b0c0d0e0f", bad: "32 hex digits"},
		{target: "doozer:?cluster=000102030405060708090a0b0c0d0e0f", bad: "no address"},
		{target: "", bad: "no address"},
		{target: ",", bad: "no address"},
		{target: "doozer:?", bad: "no address"},
		{target: "doozer:", bad: `"?ca=host:port"`},
		{target: "doozer://a:1", bad: `"?ca=host:port"`},
		{target: "doozer:?cn=x&ca=a:1", bad: `unknown parameter "cn"`},
		{target: "doozer:?srv=example.com"}, {target: "doozer:?srv=x&ca=a:1", want: []string{"a:1"}},
		{target: "doozer:?srv=", bad: "SRV records"}, {target: "doozer:?srv=h:1", bad: "without a port"},
		{target: "doozer:?ca=a:1&stay=named", want: []string{"a:1"}},
		{target: "doozer:?ca=a:1&stay=yes", bad: "named or nearest"}, {target: "doozer:?ca=a:1&stay", bad: "named or nearest"},
		{target: "doozer:?ca=a:1&stay=named&stay=nearest", bad: "named or nearest"},
		{target: "doozer:?key=", bad: "one file"}, {target: "doozer:?key=a&key=b", bad: "one file"},
		{target: "doozer:?ca=%zz", bad: "escape"},
		{target: "a", bad: `"a" is not host:port`},
		{target: "a:1,b", bad: `"b" is not host:port`},
		{target: ":1", bad: "no host: for a node on this machine, use localhost:1"},
		{target: "8046", bad: "localhost:8046"},
		{target: "a:1;b:1", bad: "a comma"},
		{target: "a:1 b:1", bad: "a comma"},
		{target: "a:0", bad: `bad port "0"`},
		{target: "a:65536", bad: `bad port "65536"`},
		{target: "a:http", bad: `bad port "http"`},
		{target: "http://a:1", bad: `leave out "http://"`},
		{target: "::1:1", bad: "not host:port"},
	} {
		got, err := ParseTarget(test.target)
		if test.bad == "" {
			if err != nil || !slices.Equal(got.Addrs, test.want) || string(got.Cluster) != test.cluster {
				t.Errorf("%q = %q, %v; want %q", test.target, got, err, test.want)
			}
			continue
		}
		if !errors.Is(err, ErrBadTarget) || !strings.Contains(err.Error(), test.bad) {
			t.Errorf("%q: error %v, want one with %q", test.target, err, test.bad)
		}
	}
}

func TestWindowsPaths(t *testing.T) {
	for _, path := range []string{
		`C:\Users\ann\web.key`, `c:/Users/ann/web.key`, `C:\Users\Lee, Ann\.config\doozer\key`, `C:web.key`, `C:1\key`,
		`\\host\share\key`, `\\?\C:\keys\web.key`, `\keys\web`, `.\key`, `..\key`, `keys\web`,
	} {
		for _, target := range []string{path, "doozer:?key=" + path} {
			if got, err := ParseTarget(target); err != nil || got.Key != path {
				t.Errorf("%s: key %q, %v", target, got.Key, err)
			}
		}
	}
	for _, target := range []string{"c:8046", "a:1,b:2", "a:1,web.key:2", "c:port", "c:", "a:1,http://b:2"} {
		if isFile(target) {
			t.Errorf("%s is taken for a file", target)
		}
	}
}
