package agenthost

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/stream"
)

// TestSavedWritesInTheManual types the commands that read and replay a file. They must find
// the master's address and password by themselves.
func TestSavedWritesInTheManual(t *testing.T) {
	t.Parallel()
	need.Program(t, "redis-cli")
	s := redistest.Start(t, redistest.Fence, "requirepass secret")
	store := fakestore.New()
	a := config(t, store, "cache", s)
	a.Credentials = func() (string, string) { return "", "secret" }
	cfg := Config{Agents: []agent.Config{a}, Open: open(store), Sentinel: listen(t), Credentials: a.Credentials}
	ended := make(chan error, 1)
	go func() { ended <- Run(t.Context(), cfg) }()
	t.Cleanup(func() { <-ended })
	poll.Until(t, "the master accepts writes", func() bool {
		_, err := s.Try("SET", "a", "1")
		return err == nil
	})

	page, err := os.ReadFile("../../docs/redis-operations.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n### Saved writes\n")
	_, port, _ := net.SplitHostPort(cfg.Sentinel.Addr().String())
	blocks := strings.Split(strings.NewReplacer("26379", port, "/etc/doozer/", "", "\n$ ", "\n").Replace(section), "```\n")
	enter := func(script string, commands ...string) string {
		var saved []byte
		for _, c := range commands {
			saved = append(saved, stream.Encode(strings.Fields(c)...)...)
		}
		cmd := exec.Command("sh", "-ec", "echo secret >redis.auth; cat >lost-cache-57.resp\n"+script)
		cmd.Dir = a.Dir
		cmd.Stdin = strings.NewReader(string(saved))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return string(out)
	}
	read, shown, _ := strings.Cut(blocks[1], "\n")
	if got := enter(read, "SELECT 0", "LPUSH jobs mail:17", "RPOP jobs"); got != shown {
		t.Errorf("%s prints\n%s\nbut the manual shows\n%s", read, got, shown)
	}
	enter(blocks[3], "SET order:17 paid")
	if got := s.Do("GET", "order:17"); got != "paid" {
		t.Errorf("after the replay, GET order:17 = %q, want paid", got)
	}
}
