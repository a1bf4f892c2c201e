package once

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// month is a simulated month of a nightly job on three machines.
type month struct {
	t    *testing.T
	st   *fakestore.Store
	zone *time.Location
	// programs and stops belong to the test's goroutine.
	programs [3]*sessiontest.Program
	stops    [3]func()

	mu      sync.Mutex
	active  [3]bool          // the machine is in the job
	paused  [3]chan struct{} // closed when the machine continues; nil if it is not paused
	started map[string]int   // runs by the date on which they were due
	done    map[string]int   // runs that wrote their result, by that date
	log     []string
}

func (m *month) logf(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.log = append(m.log, time.Now().In(m.zone).Format("01-02 15:04:05 ")+fmt.Sprintf(format, args...))
}

// backup is the job. It takes an hour, and then writes its result as the leader.
// After a pause of its machine, it tries this write without a look at its context.
func (m *month) backup(i int) func(context.Context, *Attempt) error {
	return func(ctx context.Context, a *Attempt) error {
		night := a.Due.In(m.zone).Format(time.DateOnly)
		m.mu.Lock()
		for other, active := range m.active {
			if active && m.paused[other] == nil {
				m.t.Errorf("%s: machines %d and %d run at the same time", night, other, i)
			}
		}
		m.active[i] = true
		m.started[night]++
		m.mu.Unlock()
		select {
		case <-time.After(time.Hour):
		case <-ctx.Done():
		}
		m.mu.Lock()
		m.active[i] = false
		resumed := m.paused[i]
		m.mu.Unlock()
		if resumed != nil {
			<-resumed
			ctx = context.WithoutCancel(ctx)
		}
		if _, err := a.Set(ctx, "/backup/"+night, nil); err != nil {
			return ErrInterrupted
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.done[night]++
		return nil
	}
}

// start runs the job on machine i until stops[i] is called. Run itself never returns
// earlier.
func (m *month) start(i int) {
	p := sessiontest.Start(m.t, m.st, session.TTL(30*time.Minute))
	nightly, err := At("02:30", m.zone)
	if err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(m.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := Run(ctx, p.Session, "backup", Job{Schedule: nightly, Run: m.backup(i), Log: func(text string) { m.logf("machine %d: %s", i, text) }})
		if !errors.Is(err, context.Canceled) {
			m.t.Errorf("machine %d: %v", i, err)
		}
	}()
	m.programs[i] = p
	m.stops[i] = func() {
		cancel()
		<-done
		p.Close() // or its heartbeats would slow the rest of the month down
	}
}

// kill replaces machine i, which stops without contact to the store.
func (m *month) kill(i int, _ time.Duration) {
	m.logf("machine %d dies and is replaced", i)
	m.programs[i].Client.Cut()
	m.stops[i]()
	m.start(i)
}

func (m *month) cut(i int, length time.Duration) {
	m.logf("machine %d has no network for %v", i, length)
	m.programs[i].Client.Cut()
	time.Sleep(length)
	m.programs[i].Client.Heal()
}

// pause suspends machine i: it sends nothing, and its job notices nothing.
func (m *month) pause(i int, length time.Duration) {
	m.logf("machine %d is paused for %v", i, length)
	resumed := make(chan struct{})
	m.mu.Lock()
	m.paused[i] = resumed
	m.mu.Unlock()
	m.programs[i].Client.Cut()
	time.Sleep(length)
	m.programs[i].Client.Heal()
	m.mu.Lock()
	m.paused[i] = nil
	m.mu.Unlock()
	close(resumed)
}

func (m *month) outage(_ int, length time.Duration) {
	m.logf("the store is unavailable for %v", length)
	for _, p := range m.programs {
		p.Client.Cut()
	}
	time.Sleep(length)
	for _, p := range m.programs {
		p.Client.Heal()
	}
}

// victim returns the machine that runs the job or, if none does, a random one.
func (m *month) victim(rnd *rand.Rand) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	random := rnd.IntN(len(m.active))
	if i := slices.Index(m.active[:], true); i >= 0 {
		return i
	}
	return random
}

// Each night of a month with deaths and pauses of machines, network failures, outages
// of the store and a clock change has one run, or the log has the reason.
func TestMonth(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	need.NoRace(t, "it takes long, and the other tests run the same goroutines")
	seed := need.Seed()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	berlin := zone(t, "Europe/Berlin")
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		m := &month{t: t, st: st, zone: berlin, started: map[string]int{}, done: map[string]int{}}
		first := time.Date(2000, 3, 10, 12, 0, 0, 0, berlin) // the clocks change on March 26
		time.Sleep(time.Until(first))
		for i := range m.programs {
			m.start(i)
		}
		faults := []func(int, time.Duration){m.kill, m.cut, m.pause, m.outage}
		for night := range 31 {
			due := time.Date(2000, 3, 11+night, 2, 30, 0, 0, berlin)
			if night == 20 {
				time.Sleep(time.Until(due.Add(-12 * time.Hour)))
				m.logf("all machines are off for three nights")
				for _, stop := range m.stops {
					stop()
				}
				time.Sleep(time.Until(due.Add(50 * time.Hour)))
				for i := range m.programs {
					m.start(i)
				}
			}
			if at := due.Add(time.Duration(rnd.IntN(100*60)-30*60) * time.Second); time.Now().Before(at) {
				time.Sleep(time.Until(at))
				faults[night%len(faults)](m.victim(rnd), time.Duration(rnd.IntN(90*60))*time.Second)
			}
		}
		time.Sleep(12 * time.Hour)
		for _, stop := range m.stops {
			stop()
		}
		m.check(first)
	})
}

// check expects one completed run per night, except in the two nights that no machine
// could make up for. The log must name these nights, and explain each further start.
func (m *month) check(first time.Time) {
	logged := func(pattern string) (n int) {
		for _, line := range m.log {
			if regexp.MustCompile(pattern).MatchString(line) {
				n++
			}
		}
		return n
	}
	repeated := 0
	for night := range 31 {
		day := first.AddDate(0, 0, night+1)
		date := day.Format(time.DateOnly)
		started, done := m.started[date], m.done[date]
		missed := logged("the run due at "+date+".* was missed") > 0
		interrupted := logged("^" + day.Format("01-02") + " .* was interrupted")
		switch {
		case missed != (night == 20 || night == 21):
			m.t.Errorf("%s: the log reports a missed run: %v", date, missed)
		case missed && started > 0, !missed && done != 1:
			m.t.Errorf("%s: %d runs were started, and %d completed", date, started, done)
		case started > 1+interrupted:
			m.t.Errorf("%s: %d runs were started, and the log explains %d repetitions", date, started, interrupted)
		case started > 1:
			repeated++
		}
	}
	m.t.Logf("%d nights have a repeated run\n%s", repeated, strings.Join(m.log, "\n"))
}
