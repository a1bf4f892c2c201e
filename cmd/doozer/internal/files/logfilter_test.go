package files

import (
	"context"
	"slices"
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

func (l *endlessLog) read(ctx context.Context, _ string, opts ...client.LogOption) changeSeq {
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
		yield(client.Event{Path: "/app/limit"}, nil)
	}
}

func TestLogSearchIsBounded(t *testing.T) {
	job := client.File{Path: "/queue/q/ready/1", Value: []byte(`{"tries":0,"ttr_ms":1}`), Len: 10_000}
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

// On a slow link, the values of omitted changes would take longer than the timeout.
func TestLogReadsFewOmittedValues(t *testing.T) {
	setting := client.File{Path: "/app/limit", Len: 1}
	job := client.File{Path: "/queue/q/ready/1", Value: []byte(`{"tries":0,"ttr_ms":1}`), Len: 10_000}
	history := slices.Concat([]client.File{setting}, slices.Repeat([]client.File{job}, 100), []client.File{setting, setting})
	for limit, most := range map[int]int64{2: 2, 3: maxValueBytes} {
		var valueBytes int64
		read := func(_ context.Context, _ string, opts ...client.LogOption) changeSeq {
			cfg := client.LogConfigOf(opts...)
			return func(yield func(client.Event, error) bool) {
				for i, file := range history {
					file.Rev = int64(i + 1)
					if file.Rev < cfg.From || cfg.Last > 0 && i < len(history)-cfg.Last {
						continue
					}
					if !cfg.NoValues {
						valueBytes += file.Len
					}
					if !yield(client.Event{File: file}, nil) {
						return
					}
				}
			}
		}
		f := &logFilter{read: read, limit: limit, onOmit: func() {}}
		got := 0
		for ev, err := range f.changes(t.Context(), true) {
			if err != nil || ev.Path != setting.Path {
				t.Fatalf("a change of %s, error %v", ev.Path, err)
			}
			got++
		}
		if got != limit || valueBytes > most {
			t.Errorf("%d changes after %d bytes of values, want %d after at most %d", got, valueBytes, limit, most)
		}
	}
}

func TestLogOmitsEndOfOldLease(t *testing.T) {
	read := func(context.Context, string, ...client.LogOption) changeSeq {
		return func(yield func(client.Event, error) bool) {
			for _, path := range []string{"/etcd/a=", "/app/a"} {
				yield(client.Event{Path: path, Message: "etcd lease 7 has expired", Del: true}, nil)
			}
		}
	}
	s, err := (&logFilter{read: read, limit: latestChanges}).scan(t.Context(), 0)
	if err != nil || len(s.kept) != 1 || s.kept[0].Path != "/app/a" {
		t.Errorf("got %+v, %v, want only the deletion of /app/a", s, err)
	}
}
