package sentinel

import (
	"crypto/tls"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/viewtest"
)

type auth func() (user, password string)

func (a auth) Credentials() (user, password string) { return a() }

var secretAuth = auth(func() (user, password string) { return "", "secret" })

// realSentinel starts Redis Sentinel with additional lines of configuration.
func realSentinel(t *testing.T, lines ...string) (addr string) {
	need.Program(t, "redis-server")
	addr = loopback.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	conf := filepath.Join(t.TempDir(), "sentinel.conf")
	text := strings.Join(append([]string{"bind " + host, "port " + port}, lines...), "\n") + "\n"
	if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("redis-server", conf, "--sentinel")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	loopback.Await(t, addr)
	return addr
}

// TestPasswordAsSentinel checks that clients without a password, with a wrong one
// and with the right one get exactly the same replies as from Redis Sentinel. For
// HELLO, whose text differs between versions, only the error code is compared.
func TestPasswordAsSentinel(t *testing.T) {
	for _, tt := range []struct {
		name, user, password string
		lines                []string
	}{
		{"requirepass", "", "secret", []string{"requirepass secret"}},
		{"a user", "app", "secret", []string{"user default off", "user app on >secret &* +@all"}},
		{"none", "", "", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			theirs := realSentinel(t, tt.lines...)
			ours := serve(t, Config{Groups: []Group{{Source: viewtest.New("10.0.0.1:6379"), Self: "n1"}}, Auth: auth(func() (string, string) { return tt.user, tt.password })})
			for _, line := range []string{
				"PING", "HELLO 3", "AUTH secret", "AUTH wrong", "AUTH default secret", "AUTH default wrong",
				"AUTH app secret", "AUTH app wrong", "AUTH joe secret", "AUTH", "AUTH a b c", "HELLO 2 AUTH default wrong", "HELLO 2 AUTH app wrong",
			} {
				var got [2]string
				for i, addr := range []string{theirs, ours} {
					w := dial(t, addr)
					w.send(cmd(line))
					got[i] = readTo(t, w, "\r\n")
					if strings.HasPrefix(line, "HELLO") {
						got[i] = strings.Fields(got[i])[0]
					}
				}
				if got[0] != got[1] {
					t.Errorf("%s: %q, Redis Sentinel replies %q", line, got[1], got[0])
				}
			}
		})
	}
}

// TestTLSAndPassword checks that clients find the master over TLS with a user and
// password, also after the password changes at run time. Clients without TLS or the
// current password must be rejected.
func TestTLSAndPassword(t *testing.T) {
	cert := redistest.Certify(t)
	s := redistest.Start(t)
	master := loopback.Addr(t)
	_, port, _ := net.SplitHostPort(master)
	s.Do("CONFIG", "SET", "tls-cert-file", cert.CertFile, "tls-key-file", cert.KeyFile,
		"tls-ca-cert-file", cert.CertFile, "tls-auth-clients", "no", "tls-port", port)
	var password atomic.Value
	password.Store("old")
	lis, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert.Pair}})
	if err != nil {
		t.Fatal(err)
	}
	srv, err := New(Config{Groups: []Group{{Source: viewtest.New(master), Self: "n1"}}, Auth: auth(func() (string, string) { return "app", password.Load().(string) })})
	if err != nil {
		t.Fatal(err)
	}
	run(t, srv, lis)
	addr := lis.Addr().String()
	set := func(user, password string, cfg *tls.Config) error {
		rdb := redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "g1", SentinelAddrs: []string{addr}, SentinelUsername: user, SentinelPassword: password, TLSConfig: cfg,
			MaxRetries: -1, DialerRetries: 1,
		})
		defer rdb.Close()
		return rdb.Set(t.Context(), "k", "x", 0).Err()
	}
	trust := &tls.Config{RootCAs: cert.Pool}
	if err := set("app", "old", trust); err != nil {
		t.Error(err)
	}
	password.Store("new")
	if err := set("app", "new", trust); err != nil {
		t.Error(err)
	}
	for what, err := range map[string]error{"the old password": set("app", "old", trust), "no password": set("", "", trust), "no TLS": set("app", "new", nil)} {
		if err == nil {
			t.Errorf("a client with %s was accepted", what)
		}
	}
	_, port, _ = net.SplitHostPort(addr)
	out, err := exec.Command("redis-cli", "--tls", "--cacert", cert.CertFile, "-p", port, "--no-auth-warning",
		"--user", "app", "-a", "new", "sentinel", "get-master-addr-by-name", "g1").CombinedOutput()
	if host, at, _ := net.SplitHostPort(master); err != nil || string(out) != host+"\n"+at+"\n" {
		t.Errorf("redis-cli: %v, %q", err, out)
	}
}
