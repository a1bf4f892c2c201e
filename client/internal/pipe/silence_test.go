package pipe

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// starve keeps m's timer from running for d.
func starve(m *SilenceMonitor, d time.Duration) {
	m.timer.Stop()
	time.Sleep(d)
	m.check()
}

func TestMonitor(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		name string
		run  func(m *SilenceMonitor, a, b *MonitoredStream)
		want []string
	}{
		{"silent", func(m *SilenceMonitor, a, b *MonitoredStream) { a.Expect(time.Now()) }, []string{"400ms ping a", "800ms silent", "1.9s final"}},
		{"later calls", func(m *SilenceMonitor, a, b *MonitoredStream) {
			for range 6 {
				a.Expect(time.Now())
				time.Sleep(300 * ms)
			}
		}, []string{"400ms ping a", "800ms silent", "1.9s final"}},
		{"in time", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now().Add(time.Second))
			time.Sleep(1399 * ms)
			a.Responded()
		}, nil},
		{"late", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			time.Sleep(1899 * ms)
			a.Responded()
		}, []string{"400ms ping a", "800ms silent", "1.899s alive"}},
		{"progress ends a silence", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			time.Sleep(900 * ms)
			m.Progress()
		}, []string{"400ms ping a", "800ms silent", "900ms alive", "3.7s silent", "4.8s final"}},
		{"progress after a long silence", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			time.Sleep(1000 * ms)
			m.mu.Lock()
			m.next = time.Time{}
			m.checkAt(time.Now().Add(time.Hour)) // as after many reports
			m.mu.Unlock()
			m.Progress()
		}, []string{"400ms ping a", "800ms silent", "1s alive", "4.2s silent", "5.3s final"}},
		{"one stream does not speak for another", func(m *SilenceMonitor, a, b *MonitoredStream) {
			b.Expect(time.Now().Add(time.Hour))
			a.Expect(time.Now())
			time.Sleep(500 * ms)
			b.Responded()
		}, []string{"400ms ping a", "800ms silent", "1.9s final"}},
		{"a stream that falls silent later delays no report", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			b.Expect(time.Now().Add(1000 * ms))
		}, []string{"400ms ping a", "800ms silent", "1.4s ping b", "1.8s silent", "1.9s final"}},
		{"it does not hide the longer silence", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			b.Expect(time.Now().Add(1100 * ms))
		}, []string{"400ms ping a", "800ms silent", "1.5s ping b", "1.9s final"}},
		{"a long transfer may pause", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			for range 10 {
				time.Sleep(700 * ms)
				m.Progress()
			}
		}, []string{"400ms ping a", "10.8s silent", "11.9s final"}},
		{"a short transfer may pause briefly", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			time.Sleep(700 * ms)
			m.Progress()
		}, []string{"400ms ping a", "2.7s silent", "3.8s final"}},
		{"the traffic of a busy client may not pause", func(m *SilenceMonitor, a, b *MonitoredStream) {
			for range 70 {
				time.Sleep(100 * ms)
				a.Responded()
				a.Expect(time.Now())
				m.Progress()
			}
		}, []string{"7.4s ping a", "7.8s silent", "8.9s final"}},
		{"after a suspension", func(m *SilenceMonitor, a, b *MonitoredStream) { b.Expect(time.Now().Add(-time.Hour)) }, []string{"0s ping b", "400ms silent", "1.5s final"}},
		{"short of processor time", func(m *SilenceMonitor, a, b *MonitoredStream) {
			for range 2 {
				a.Expect(time.Now())
				time.Sleep(500 * ms)
				starve(m, 2500*ms)
				time.Sleep(300 * ms)
				a.Responded()
			}
		}, []string{"400ms ping a", "3.7s ping a"}},
		{"a little short", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			time.Sleep(500 * ms)
			starve(m, 400*ms)
		}, []string{"400ms ping a", "1s silent", "2.1s final"}},
		{"always short", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			time.Sleep(500 * ms)
			starve(m, time.Second)
			starve(m, time.Second)
		}, []string{"400ms ping a", "2.5s silent", "3s final"}},
		{"removed", func(m *SilenceMonitor, a, b *MonitoredStream) {
			a.Expect(time.Now())
			a.Remove()
		}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				var got []string
				start := time.Now()
				note := func(what string) {
					mu.Lock()
					defer mu.Unlock()
					got = append(got, fmt.Sprint(time.Since(start), " ", what))
				}
				m := new(SilenceMonitor)
				m.OnSilent = func(waited time.Duration) {
					if waited == 0 {
						note("alive")
						return
					}
					final := waited >= CloseAfter
					if got := m.Silence(); got != waited {
						t.Errorf("Silence = %v in OnSilent(%v)", got, waited)
					}
					note(map[bool]string{false: "silent", true: "final"}[final])
					if final {
						m.CloseStreams(ErrSilent)
					}
				}
				add := func(name string) (s *MonitoredStream) {
					s = m.Add(func() { note("ping " + name) }, func(error) { s.Remove() })
					return s
				}
				tt.run(m, add("a"), add("b"))
				synctest.Sleep(time.Minute)
				mu.Lock()
				defer mu.Unlock()
				if !slices.Equal(got, tt.want) || m.Silence() != 0 {
					t.Errorf("got %q, want %q; silence at the end: %v", got, tt.want, m.Silence())
				}
			})
		})
	}
}
