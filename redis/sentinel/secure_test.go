package sentinel

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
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
