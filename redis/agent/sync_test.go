package agent

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestSyncRight checks that the agent detects the missing permission for SYNC
// without starting a copy. Redis has no dual-channel replication, so the agent must
// not ask for the permission there.
func TestSyncRight(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t, "user few on >x +@all -sync", "user all on >x +@all")
	r.Try("CONFIG", "SET", "dual-channel-replication-enabled", "yes") // fails unless it is Valkey
	for user, want := range map[string]bool{"few": true, "all": false} {
		target := replica.Target{Addr: r.Addr, User: user, Password: "x"}
		s := newRedisClient(target)
		defer s.close()
		if got := s.deniesSync(t.Context()); got != want {
			t.Errorf("user %s: SYNC is denied: %v", user, got)
		}
		setting := r.Do("CONFIG", "GET", "dual-channel-replication-enabled")
		missing, err := missingRights(t.Context(), target)
		if lacks := strings.Contains(strings.Join(missing, " "), "+sync"); err != nil || lacks != (want && strings.Contains(setting, "yes")) {
			t.Errorf("user %s lacks %v, %v", user, missing, err)
		}
	}
	if n := r.Info("sync_full"); n != "0" {
		t.Errorf("the check started %s copies", n)
	}
}
