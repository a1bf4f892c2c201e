package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/doozertest"
)

// A request that waits at a follower responds as soon as it holds the lock, or its place is gone.
func TestLockWaitWakes(t *testing.T) {
	doozertest.Run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster) {
		db, web := c.Client(), c.HTTPClient()
		node := c.Nodes()[0]
		if node == c.Leader() {
			node = c.Nodes()[1]
		}
		var reply struct{ Session, Path string }
		send := func(method, route, body string) int {
			req, err := http.NewRequestWithContext(t.Context(), method, node.URL()+route, strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			res, err := web.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			if err := json.NewDecoder(res.Body).Decode(&reply); err != nil {
				t.Fatal(err)
			}
			return res.StatusCode
		}
		send("POST", "/v1/sessions", `{"ttl_ms":3600000}`)
		id := reply.Session
		for i, tt := range []struct {
			limit, deleted, status int // the last place waits
		}{{1, 1, 200}, {1, 2, 404}, {2, 1, 200}, {2, 2, 200}, {2, 3, 404}} {
			route := fmt.Sprint("/v1/locks/", i)
			var paths []string
			for place := range tt.limit + 1 {
				send("PUT", route, fmt.Sprintf(`{"session":%q,"place":%d,"limit":%d}`, id, place+1, tt.limit))
				paths = append(paths, reply.Path)
			}
			time.AfterFunc(time.Second, func() { db.Del(t.Context(), paths[tt.deleted-1]) })
			start := time.Now()
			status := send("GET", fmt.Sprintf("%s?session=%s&place=%d&wait_ms=30000", route, id, len(paths)), "")
			if took := time.Since(start); status != tt.status || took.Truncate(time.Second) != time.Second {
				t.Errorf("%+v: got status %d after %v, want it after a second", tt, status, took)
			}
		}
	})
}
