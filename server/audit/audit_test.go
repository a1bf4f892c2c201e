package audit

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/output"
)

// TestRefusalsInTheLog checks that rejections of one identity and host share a line.
func TestRefusalsInTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log output.Buffer
		r := New(func(string) {}, nil, slog.New(slog.NewTextHandler(&log, nil)), time.Now)
		for i := range 100 {
			r.Refused(Notice{Identity: "web", Address: fmt.Sprintf("h:%d", i), Path: "/a"})
		}
		r.Refused(Notice{Identity: "api", Address: "h:1", Path: "/b"})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		r.Run(ctx)
		got := strings.Split(strings.TrimSpace(log.String()), "\n")
		if want := []string{"path=/a times=1", "path=/b times=1", "path=/a times=99"}; !slices.EqualFunc(got, want, strings.HasSuffix) {
			t.Errorf("got %q, want lines that end with %q", got, want)
		}
	})
}
