package files

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/runner"
)

// changeCommand is the command that watch --exec runs for every change.
type changeCommand struct {
	c     *command
	path  string
	argv  []string
	grace time.Duration // between SIGTERM and SIGKILL
	guard *runner.Guard
}

// newChangeCommand looks up the program, so that a wrong name is reported before the first
// change. The caller must call close.
func newChangeCommand(c *command, argv []string, grace time.Duration) (*changeCommand, error) {
	path, err := exec.LookPath(argv[0])
	if err != nil {
		return nil, err
	}
	guard, err := runner.Start(c.Env, nil)
	return &changeCommand{c: c, path: path, argv: argv, grace: grace, guard: guard}, err
}

func (cc *changeCommand) close() { cc.guard.Close() }

// handler returns the function that runs the command for a change. If the command
// fails and stop is set, the function returns the error. Otherwise, it only reports
// the error.
func (cc *changeCommand) handler(stop bool, report func(error)) func(context.Context, client.Event) error {
	return func(ctx context.Context, ev client.Event) error {
		err := cc.run(ctx, ev)
		if err == nil || stop && ctx.Err() == nil {
			return err
		}
		report(err) // also at the end of the watch, since the change has not been handled
		return ctx.Err()
	}
}

// run runs the command for one change and waits until it exits. When ctx is done,
// the command gets SIGTERM and, after the grace time, SIGKILL.
//
// The value is passed on stdin, because it may contain any bytes and have a size of
// up to 1 MiB.
func (cc *changeCommand) run(ctx context.Context, ev client.Event) error {
	exit, err := cc.guard.Run(runner.Job{Stop: ctx.Done(), Command: runner.Command{
		Path: cc.path, Args: cc.argv, Input: ev.Value, HasInput: true, Grace: cc.grace,
		Env: []string{"DOOZER_PATH=" + ev.Path, "DOOZER_REV=" + strconv.FormatInt(ev.Rev, 10), "DOOZER_KIND=" + kindOf(ev)},
	}})
	if errors.Is(err, runner.ErrGuardGone) { // the next change needs another guard
		cc.close()
		guard, startErr := runner.Start(cc.c.Env, nil)
		if startErr != nil {
			return startErr
		}
		cc.guard = guard
	}
	if err == nil {
		err = exit.Err()
	}
	if err != nil {
		return fmt.Errorf("%s for %s at rev %d: %w", cc.argv[0], ev.Path, ev.Rev, err)
	}
	return nil
}
