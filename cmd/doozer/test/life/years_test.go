package life

import (
	"context"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/backup/archive"
	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/restore"
)

// session opens a session that this process may outlive.
func (c *calendar) session(db *client.Client) *session.Session {
	s, err := session.Open(c.t.Context(), db, session.Anonymous())
	must(c.t, err)
	c.t.Cleanup(func() { s.Close() })
	return s
}

// daily runs a daily job, which counts its runs, until stop is called.
func (c *calendar) daily(s *session.Session, runs *atomic.Int32) (stop func()) {
	return c.background(func(ctx context.Context) error {
		return once.Every(ctx, s, "report", fullDay, func(context.Context, *once.Turn) error {
			runs.Add(1)
			return nil
		})
	})
}

// background runs f, which must continue until stop is called or the test ends.
func (c *calendar) background(f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := f(ctx); ctx.Err() == nil {
			c.t.Errorf("on %v, a program has ended: %v", time.Now().UTC(), err)
		}
	})
	c.t.Cleanup(wg.Wait)
	return func() { cancel(); wg.Wait() }
}

// A cluster and its programs stop in the middle of their work, for a year and then for a century.
// Afterwards the first keys and the history work, the dead lose their locks, delayed jobs are
// due, and a daily job runs once.
func TestDatesAfterAPause(t *testing.T) {
	withCalendar(t, doozertest.Options{Keys: true}, func(t *testing.T, c *calendar) {
		first := c.match(c.doozer("set /a first"), `\d+`)
		var runs atomic.Int32
		for round, pause := range []time.Duration{time.Hour, year, 100 * year} {
			c.skip(pause)
			c.calm()
			c.doozer("set /a later")
			c.doozer("revert /a --to " + first)
			c.match(c.doozer("get /a"), "first")

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			db := c.Client()
			s := c.session(db)
			stop := c.daily(s, &runs)
			_, err := lock.Acquire(ctx, s, "deploy")
			must(t, err)
			q, err := queue.Open(db, "mail")
			must(t, err)
			if round > 0 {
				job, err := q.Reserve(ctx, s)
				must(t, err)
				must(t, job.Done(ctx))
			}
			_, err = q.Put(ctx, nil, queue.Delay(year/2))
			must(t, err)
			cancel()
			time.Sleep(wakeTime)
			if n := runs.Swap(0); round > 0 && n != 1 {
				t.Errorf("after a pause of %v, the daily job has run %d times", pause, n)
			}
			stop()
			must(t, db.Close())
			s.Close() // too late to release the lock
		}
	})
}

// An archive restores its retention period, and no more. A year's pause doesn't empty it.
func TestDatesOfTheArchive(t *testing.T) {
	short := func(c *boot.Config) { c.History = 2 } // a backup also restores the moments in its history
	withCalendar(t, doozertest.Options{Configure: short}, func(t *testing.T, c *calendar) {
		const every, keep = 10 * fullDay, 30 * fullDay
		dir := t.TempDir()
		var moments []time.Time
		workAfter := func(pause time.Duration) {
			backdate(t, dir)
			c.skip(pause)
			db := c.Client()
			defer db.Close()
			a := &archive.Archiver{DB: db, Dir: dir, Every: every, Keep: keep, Log: func(line string) { t.Log(line) }}
			defer c.background(a.Run)()
			for range 2 {
				time.Sleep(wakeTime)
				c.doozer("set /a 1")
			}
			moments = append(moments, time.Now().Add(-time.Second))
			time.Sleep(wakeTime)
		}
		restoreAt := func(at time.Time) error {
			_, err := restore.FromBackup(t.Context(), restore.Options{From: dir, DataDir: filepath.Join(t.TempDir(), "d"), Copy: true, Time: at})
			return err
		}
		for range 6 {
			workAfter(every)
		}
		must(t, restoreAt(time.Now().Add(-keep)))
		c.match(fmt.Sprint(restoreAt(moments[0])), `it goes back to .* 2000-01-21.*: choose a moment`)

		workAfter(year)
		for _, at := range moments[len(moments)-int(keep/every):] {
			must(t, restoreAt(at))
		}
	})
}

// backdate gives the new files in dir the simulated time, in place of the real one.
func backdate(t *testing.T, dir string) {
	eachFile(dir, func(path string, info fs.FileInfo) {
		if now := time.Now(); info.ModTime().After(now) {
			must(t, os.Chtimes(path, now, now))
		}
	})
}

// Nodes, a client, its watch and a daily job run for over a year, and wake up once a day.
func TestDatesWithoutARestart(t *testing.T) {
	if !canLeap() {
		t.Skip("TestLeaps runs it")
	}
	withCalendar(t, doozertest.Options{Keys: true, Etcd: true}, func(t *testing.T, c *calendar) {
		const days = 400
		c.skip(time.Hour)
		db := c.Client()
		_, err := db.Set(t.Context(), "/day", nil)
		must(t, err)
		next, stop := iter.Pull2(db.Watch(t.Context(), "/day", client.Snapshot()))
		defer stop()
		_, err, _ = next()
		must(t, err)
		var runs atomic.Int32
		defer c.daily(c.session(db), &runs)()
		time.Sleep(wakeTime)
		runs.Store(0)

		var samples []sample
		for day := 1; day <= days; day++ {
			c.skip(fullDay)
			rev, err := db.Set(t.Context(), "/day", fmt.Append(nil, day))
			must(t, err)
			if ev, err, _ := next(); err != nil || ev.Rev != rev {
				t.Fatalf("day %d: the watch has rev %d and the error %v, want rev %d", day, ev.Rev, err, rev)
			}
			if day%10 == 0 {
				c.calm()
				s := sample{Gauges: map[string]float64{}}
				measureProcess(&s)
				samples = append(samples, s)
			}
		}
		if runs.Load() != days {
			t.Errorf("the daily job has run %d times in %d days", runs.Load(), days)
		}
		for gauge := range samples[0].Gauges {
			early, late := floors(samples, gaugeOf(gauge))
			t.Logf("%s: the floor is %.0f and then %.0f", gauge, early, late)
			if (plan{}).grows(gauge, samples, 0) {
				t.Errorf("%s: it keeps growing", gauge)
			}
		}
	})
}
