package agenthost

import (
	"bufio"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/redis/agent"
)

// TestSimultaneousLogins lets more clients log in than a busy Redis can answer in verifyLimit.
func TestSimultaneousLogins(t *testing.T) {
	t.Parallel()
	const clients = 200
	lis := listen(t)
	var redis sync.WaitGroup
	defer redis.Wait()
	defer lis.Close()
	redis.Go(func() {
		for c, err := lis.Accept(); err == nil; c, err = lis.Accept() {
			time.Sleep(2 * verifyLimit / clients)
			for in := bufio.NewScanner(c); in.Scan(); {
				switch in.Text() {
				case "old":
					io.WriteString(c, "+OK\r\n")
				case "wrong":
					io.WriteString(c, "-WRONGPASS invalid username-password pair or user is disabled.\r\n")
				}
			}
			c.Close()
		}
	})
	current := func() (string, string) { return "", "new" }
	s := newSharedLogin(&Config{Credentials: current, Agents: []agent.Config{{Redis: lis.Addr().String(), Credentials: current}}})
	var logins sync.WaitGroup
	for range clients {
		for password, want := range map[string]bool{"old": true, "wrong": false} {
			logins.Go(func() {
				if s.Accepts(t.Context(), password) != want {
					t.Errorf("the password %s: want %t", password, want)
				}
			})
		}
	}
	logins.Wait()
}
