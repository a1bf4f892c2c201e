package freshness

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

// majority responds to requests after a delay, which a test may change.
type majority struct {
	mu       sync.Mutex
	delay    time.Duration // negative: never
	err      error
	requests int
	reacted  []string
}

func (m *majority) set(delay time.Duration, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.delay = delay
	m.err = err
}

func (m *majority) readIndex(_ time.Time, done func(error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests++
	if err := m.err; m.delay >= 0 {
		time.AfterFunc(m.delay, func() { done(err) })
	}
}

// requestsIn returns the number of requests while f runs.
func (m *majority) requestsIn(f func()) int {
	before := m.count()
	f()
	return m.count() - before
}

func (m *majority) count() int {
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests
}

// run calls f with a running Tracker that has just had its first confirmation.
func run(t *testing.T, f func(*testing.T, *Tracker, *majority)) {
	synctest.Test(t, func(t *testing.T) {
		m := new(majority)
		fresh := New(Config{ReadIndex: m.readIndex, Now: time.Now})
		go fresh.Run(t.Context(), func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.reacted = append(m.reacted, fmt.Sprint(fresh.PendingFor(), " ", fresh.IsCutOff(), " ", fresh.IsStale()))
		})
		synctest.Wait()
		f(t, fresh, m)
	})
}

func TestAgeAtStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if age := New(Config{LogTime: time.Now().Add(-time.Hour), Now: time.Now}).Age(); age != time.Hour {
			t.Errorf("an hour after the last entry, the age is %v", age)
		}
		if age := New(Config{LogTime: time.Now().Add(time.Hour), Now: time.Now}).Age(); age < 24*time.Hour {
			t.Errorf("an hour before the last entry, the age is %v", age)
		}
	})
}

func TestPace(t *testing.T) {
	run(t, func(t *testing.T, fresh *Tracker, m *majority) {
		if n := m.requestsIn(func() { time.Sleep(10 * idleInterval) }); n != 10 {
			t.Errorf("an idle node made %d requests, want 10", n)
		}
		localReads := func() {
			for range 1000 {
				time.Sleep(busyInterval / 100)
				fresh.Age()
			}
		}
		if n := m.requestsIn(localReads); n != 10 {
			t.Errorf("local reads caused %d requests, want 10", n)
		}
		time.Sleep(idleInterval / 4)
		fresh.ReadIndex(time.Now().Add(time.Second), func(error) {})
		synctest.Sleep(2 * idleInterval)
		if at := fresh.ConfirmedAt(); !at.Equal(at.Truncate(idleInterval)) {
			t.Errorf("after a read, the node asks at %v, and not together with the others", at)
		}
		m.set(0, errors.New("overloaded"))
		if n := m.requestsIn(func() { time.Sleep(10 * idleInterval) }); n != 10 {
			t.Errorf("a node that rejects requests made %d, want 10", n)
		}
	})
}

// A node whose reads all succeed, but late, must notice that.
func TestWaitIsTheDelay(t *testing.T) {
	run(t, func(t *testing.T, fresh *Tracker, m *majority) {
		const delay = 3 * time.Second
		const step = 50 * time.Millisecond
		m.set(delay, nil)
		var longest time.Duration
		for i := range 400 {
			time.Sleep(step)
			fresh.ReadIndex(time.Now().Add(time.Minute), func(error) {})
			longest = max(longest, fresh.PendingFor())
			if age := fresh.Age(); i > 100 && (age < delay || age > delay+2*step) {
				t.Fatalf("the age is %v, want about %v", age, delay)
			}
		}
		if longest < delay-step || longest > delay {
			t.Errorf("the longest wait was %v, want %v", longest, delay)
		}
		m.set(0, nil)
		time.Sleep(2 * delay)
	})
}

func TestReact(t *testing.T) {
	run(t, func(t *testing.T, fresh *Tracker, m *majority) {
		m.set(-1, nil)
		time.Sleep(12 * time.Second)
		m.set(0, nil)
		synctest.Sleep(time.Minute)
		want := []string{"5s true false", "10s true true", "15s true true", "0s false false"}
		if !slices.Equal(m.reacted, want) {
			t.Errorf("got %q, want %q", m.reacted, want)
		}
	})
}

func TestRecentOutage(t *testing.T) {
	run(t, func(t *testing.T, fresh *Tracker, m *majority) {
		// serve lets d pass. An outage lasts until the next request, so its length is not exact.
		serve := func(d, want time.Duration) {
			t.Helper()
			m.set(0, nil)
			synctest.Sleep(d)
			if got := fresh.RecentOutage(); got < want || got > want+want/5 {
				t.Errorf("the recent outage is %v, want %v", got, want)
			}
		}
		fail := func(d time.Duration) {
			m.set(0, errors.New("no leader"))
			synctest.Sleep(d)
		}
		serve(time.Minute, 0)
		fail(time.Minute)
		serve(time.Second, time.Minute)
		fail(30 * time.Second)
		if got := fresh.RecentOutage(); got < time.Minute {
			t.Errorf("during a second outage, the first one counts for %v", got)
		}
		serve(time.Second, 90*time.Second)
		serve(recoveryTime-2*time.Second, 90*time.Second)
		serve(3*time.Second, 0)
		fail(20 * time.Second)
		serve(time.Second, 20*time.Second)
	})
}

// confirmAtOnce returns a Tracker whose clock shows *now, and a function that gives it a confirmation.
func confirmAtOnce(now *time.Time) (*Tracker, func()) {
	fresh := New(Config{ReadIndex: func(_ time.Time, done func(error)) { done(nil) }, Now: func() time.Time { return *now }})
	confirm := func() { fresh.ReadIndex(*now, func(error) {}) }
	confirm()
	return fresh, confirm
}

// The stalls of a node add up only for a while, and a long outage among them counts in full.
func TestRepeatedStalls(t *testing.T) {
	now := time.Now()
	fresh, confirm := confirmAtOnce(&now)
	stall := func(d time.Duration) time.Duration {
		for _, step := range []time.Duration{d, time.Second, time.Second} {
			now = now.Add(step)
			confirm()
		}
		return fresh.RecentOutage()
	}
	for i := range 30 {
		for range 100 + i {
			stall(3 * time.Second)
		}
		if got := fresh.RecentOutage(); got < 3*time.Second || got > maxRecoveryTime {
			t.Fatalf("short stalls count for %v", got)
		}
		stall(time.Hour)
		if got := stall(3 * time.Second); got < time.Hour {
			t.Fatalf("an outage of an hour and a stall count for %v", got)
		}
	}
}

func TestSuspendedMachine(t *testing.T) {
	now := time.Now()
	fresh, confirm := confirmAtOnce(&now)
	before := now
	now = now.Add(time.Hour + time.Second)
	// The monotonic clock stands still during a suspension. Package time has no way to set it.
	(*struct{ wall, monotonic int64 })(unsafe.Pointer(&now)).monotonic -= int64(time.Hour)
	if now.Sub(before) != time.Second {
		t.Fatal("the layout of time.Time has changed")
	}
	confirm()
	if got := fresh.RecentOutage(); got != time.Hour+time.Second {
		t.Errorf("the recent outage is %v", got)
	}
}
