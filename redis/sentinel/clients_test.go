package sentinel

import (
	"context"
	"io"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// cli runs redis-cli with the given input and returns its output.
func cli(t *testing.T, addr, stdin string, args ...string) string {
	t.Helper()
	need.Program(t, "redis-cli")
	_, port, _ := net.SplitHostPort(addr)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "redis-cli", append([]string{"-p", port}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("redis-cli %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// TestRedisCLI checks redis-cli, also with the options that change the protocol.
func TestRedisCLI(t *testing.T) {
	src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	addr := serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}})
	secret := serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}, Auth: secretAuth})
	words := func(line string) []string { return strings.Fields(line) }
	for _, tt := range []struct {
		addr, args, stdin, want string
	}{
		{addr, "ping", "", "PONG\n"},
		{addr, "sentinel get-master-addr-by-name g1", "", "10.0.0.1\n6379\n"},
		{addr, "-3 sentinel get-master-addr-by-name g1", "", "10.0.0.1\n6379\n"},
		{addr, "sentinel get-master-addr-by-name other", "", "\n"},
		{addr, "--json sentinel get-master-addr-by-name g1", "", "[\"10.0.0.1\",\"6379\"]\n"},
		{addr, "sentinel ckquorum g1", "", "OK 2 usable Sentinels. Quorum and failover authorization can be reached\n"},
		{addr, "", "sentinel get-master-addr-by-name g1\nrole\n", "10.0.0.1\n6379\nsentinel\ng1\n"},
		{addr, "--no-raw role", "", "1) \"sentinel\"\n2) 1) \"g1\"\n"},
		{addr, "sentinel failover g1", "", "ERR this port has no password, but Redis has; give the agent --sentinel-auth-file, or run 'doozer redis switch'\n\n"},
		{secret, "--no-auth-warning -a secret ping", "", "PONG\n"},
		{secret, "--no-auth-warning --user default -a secret -3 ping", "", "PONG\n"},
		{secret, "ping", "", "NOAUTH Authentication required.\n\n"},
	} {
		if got := cli(t, tt.addr, tt.stdin, words(tt.args)...); got != tt.want {
			t.Errorf("redis-cli %s: %q, want %q", tt.args, got, tt.want)
		}
	}
	for args, want := range map[string]string{
		"sentinel masters":     "flags\nmaster\n",
		"-3 sentinel masters":  "flags master",
		"sentinel master g1":   "num-slaves\n1\n",
		"sentinel replicas g1": "name\n10.0.0.2:6379\n",
		"sentinel slaves g1":   "flags\nslave\n",
		"info sentinel":        "master0:name=g1,status=ok,address=10.0.0.1:6379,slaves=1,sentinels=2",
		"command info ping":    "ping\n",
	} {
		if got := cli(t, addr, "", words(args)...); !strings.Contains(got, want) {
			t.Errorf("redis-cli %s: %q, want %q in it", args, got, want)
		}
	}
}

// TestRedisCLISubscribes checks that redis-cli shows events as they arrive.
func TestRedisCLISubscribes(t *testing.T) {
	need.Program(t, "redis-cli")
	src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
	_, port, _ := net.SplitHostPort(serve(t, Config{Groups: []Group{{Source: src, Self: "n1"}}}))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "redis-cli", "-p", port, "psubscribe", "+switch*")
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cancel()
		cmd.Wait()
	}()
	expect := func(want string) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(stdout, got); err != nil || string(got) != want {
			t.Fatalf("redis-cli prints %q, %v, want %q", got, err, want)
		}
	}
	expect("psubscribe\n+switch*\n1\n")
	src.Run("n2")
	expect("pmessage\n+switch*\n+switch-master\ng1 10.0.0.1 6379 10.0.0.2 6379\n")
}
