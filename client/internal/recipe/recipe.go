// Package recipe has what the recipes share, such as locks, elections and queues: a
// retry while the store is unavailable, and the schedule of sweeps.
package recipe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	// retryDelay is the pause after a transient error. The client has already retried
	// the call until its deadline, so the pause need not grow.
	retryDelay = 250 * time.Millisecond
	// maxSweepers limits the pause between two sweeps of a program, in intervals.
	maxSweepers = 10_000
)

// Walker is the part of a store that List uses.
type Walker interface {
	Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error]
}

// List returns the files that match glob, in order of their paths.
func List(ctx context.Context, st Walker, glob string, opts ...client.ReadOption) (files []client.File, err error) {
	for f, err := range st.Walk(ctx, glob, opts...) {
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// Delete returns a transaction that deletes a file if it has not changed since rev.
func Delete(path string, rev int64) client.Txn {
	return client.Txn{If: []client.Cond{client.Unchanged(path, rev)}, Do: []client.Op{client.DelOp(path)}}
}

// JSON returns the content of a file with the record v. It panics if v can't be encoded.
func JSON(v any) []byte {
	value, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("recipe: encode %+v: %v", v, err))
	}
	return value
}

// Transient reports whether a recipe may start its step again after err. It may do so
// in every outage, even if the outcome is unknown, because its writes have conditions.
// It may also do so if a rev has left the history, because it reads the current state.
func Transient(err error) bool {
	return client.Retryable(err) || client.Unavailable(err) || errors.Is(err, client.ErrTooLate)
}

// StopsSweep reports whether err would also meet the other files of a sweep. Any other error
// concerns one lock or directory, and must not keep the sweep from the rest.
func StopsSweep(err error) bool { return Transient(err) || errors.Is(err, client.ErrDenied) }

// Pause waits before a retry. It returns ctx's error if ctx is done first.
func Pause(ctx context.Context) error { return sleep.For(ctx, retryDelay) }

// Retry calls fn until it succeeds or its error is not transient, and returns that
// result. If ctx is done first, the error matches ctx's.
func Retry(ctx context.Context, fn func() error) error {
	for {
		err := fn()
		if !Transient(err) || errors.Is(err, ctx.Err()) {
			return err
		}
		if err := Pause(ctx); err != nil {
			return err
		}
	}
}

// Read returns the current view of the files that match glob. Its rev is at least that
// of every write acknowledged before the call.
func Read(ctx context.Context, st client.Source, glob string) (client.View, error) {
	rev, err := st.Rev(ctx)
	if err != nil {
		return client.View{}, err
	}
	v := client.View{Rev: rev, Files: make(map[string]client.File)}
	for f, err := range st.Walk(ctx, glob, client.AtRev(rev)) {
		if err != nil {
			return client.View{}, err
		}
		v.Files[f.Path] = f
	}
	return v, nil
}

// Sweep calls sweep periodically until ctx is done. Many programs may do so, and
// programs returns their number. The more there are, the less often each of them
// sweeps, so that together they sweep about once per interval.
func Sweep(ctx context.Context, interval time.Duration, programs func() int, sweep func()) {
	known := 1                    // the last result of programs
	pause := 0.5 + rand.Float64() // in rounds of known intervals
	for sleep.For(ctx, time.Duration(pause*float64(known)*float64(interval))) == nil {
		n := programs()
		if n <= 2*known {
			sweep()
			pause = 0.5 + rand.Float64()
		} else {
			// The pause was too short for so many programs. Take any turn in the next round, also
			// an early one: they may all have just started, and may not run for long.
			pause = rand.Float64()
		}
		known = min(max(n, 1), maxSweepers)
	}
}
