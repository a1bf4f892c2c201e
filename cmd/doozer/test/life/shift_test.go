package life

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// In simulated time, programs that only wait cost as much processor time as the nodes. So the
// second server and the program for etcd may work in shifts: in the first hour of each day, and
// during each event.

// shiftCheck is the interval at which a shift may begin or end. The extra microsecond keeps the
// end of a shift from coinciding with the start of a job.
const shiftCheck = 10*time.Second + time.Microsecond

// roster has the programs that work in shifts.
type roster struct {
	// programs is complete before the first shift.
	programs []func(s *shift)
	// needed is set during an event.
	needed atomic.Bool
	// jobs counts the jobs that run. A shift waits for them, since a canceled job would run again.
	jobs atomic.Int32
}

// shift is one time in which the programs of the roster run.
type shift struct {
	w      *world
	ctx    context.Context
	second server
	wg     sync.WaitGroup
}

// keep runs f in the background, and fails the run if f returns before the shift ends.
func (s *shift) keep(what string, f func() error) {
	s.wg.Go(func() {
		if err := f(); s.ctx.Err() == nil {
			s.w.failf("%s has ended: %v", what, err)
		}
	})
}

// inShifts adds a program to the roster. start calls shift.keep, and returns.
func (w *world) inShifts(start func(*shift)) {
	w.roster.programs = append(w.roster.programs, start)
}

func (w *world) onDuty() bool {
	return !w.shifts || w.age()%w.day < w.hour() || w.roster.needed.Load()
}

// runShifts works one shift after another, until the run ends.
func (w *world) runShifts() {
	for w.ctx.Err() == nil {
		if w.onDuty() {
			w.ok("begin a shift", w.workShift())
		}
		w.sleep(shiftCheck)
	}
}

func (w *world) workShift() error {
	second, err := w.newServer(1)
	if err != nil {
		return err
	}
	defer second.session.Close()
	ctx, end := context.WithCancel(w.ctx)
	s := &shift{w: w, ctx: ctx, second: second}
	for _, start := range w.roster.programs {
		start(s)
	}
	for (w.onDuty() || w.roster.jobs.Load() > 0) && w.sleep(shiftCheck) {
	}
	end()
	s.wg.Wait()
	return nil
}

// doJob takes the time of a job.
func (w *world) doJob() {
	w.roster.jobs.Add(1)
	defer w.roster.jobs.Add(-1)
	w.sleep(jobTime)
}
