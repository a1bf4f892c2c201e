package files

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
)

// endlessLog is a history of any length. All changes but the newest are copies of noise.
type endlessLog struct {
	noise      client.File
	delay      time.Duration // for each change
	valueBytes int64         // sent so far
}

func (l *endlessLog) read(ctx context.Context, opts ...client.LogOption) changeSeq {
	cfg := client.LogConfigOf(opts...)
	return func(yield func(client.Event, error) bool) {
		for range cfg.Last - 1 {
			time.Sleep(l.delay)
			if !cfg.NoValues {
				l.valueBytes += l.noise.Len
			}
			if !yield(client.Event{File: l.noise}, ctx.Err()) {
				return
			}
		}
		yield(client.Event{File: client.File{Path: "/app/limit"}}, nil)
	}
}

func TestLogSearchIsBounded(t *testing.T) {
	job := client.File{Path: "/queue/q/ready/1", Value: []byte(`{"tries":0,"ttr_ms":1}`), Len: 100_000}
	for want, log := range map[string]*endlessLog{
		"last 400020 changes": {noise: client.File{Path: "/ctl/node/a"}},
		"last 1020 changes":   {noise: job, delay: time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			var warnings string
			f := &logFilter{read: log.read, limit: latestChanges, warn: func(text string) { warnings += text }}
			s, err := f.search(ctx)
			if err != nil || ctx.Err() != nil {
				t.Fatalf("search returned %v, with the context's error %v", err, ctx.Err())
			}
			if len(s.kept) != 1 || !strings.Contains(warnings, want) {
				t.Errorf("got %d changes and the warning %q, want 1 and %q", len(s.kept), warnings, want)
			}
			if log.valueBytes > maxValueBytes {
				t.Errorf("the search has read %d bytes of values", log.valueBytes)
			}
		})
	}
}
