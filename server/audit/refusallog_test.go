package audit

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/output"
)

// TestRefusalLog: equal rejections share one log line per refusalsEvery.
func TestRefusalLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log output.Buffer
		r := newRefusalLog(slog.New(slog.NewTextHandler(&log, nil)))
		go r.run(t.Context())
		lines := func(want ...string) {
			t.Helper()
			got := strings.Split(strings.TrimSpace(log.String()), "\n")
			if len(got) != len(want) {
				t.Fatalf("%d lines, want %d:\n%s", len(got), len(want), log.String())
			}
			for i := range want {
				if !strings.HasSuffix(got[i], want[i]) {
					t.Errorf("line %d is %s, want %s", i, got[i], want[i])
				}
			}
		}
		for i := range 100 {
			r.add(Notice{Why: Denied, Identity: "web", Address: fmt.Sprintf("h:%d", i), Path: "/a"})
		}
		r.add(Notice{Why: Denied, Identity: "api", Address: "h:1", Path: "/b"})
		lines("path=/a times=1", "path=/b times=1")
		time.Sleep(refusalsEvery + time.Second)
		lines("path=/a times=1", "path=/b times=1", "path=/a times=99")
		time.Sleep(3 * refusalsEvery)
		synctest.Wait()
		if len(r.recent) > 0 {
			t.Errorf("%d keys remain", len(r.recent))
		}
		for i := range 2 * maxRefusals {
			r.add(Notice{Why: Unknown, Address: fmt.Sprintf("h%d:1", i)})
		}
		if len(r.recent) > maxRefusals+1 {
			t.Errorf("%d keys are tracked", len(r.recent))
		}
	})
}
