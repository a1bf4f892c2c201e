package narrowkeys

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// commands read or change what the keys have written. They may fail.
var commands = []string{
	"locks", "run --list mine/run", "registry ls mine", "barrier --count 2 mine", "flag set mine on --wait mine",
	"queue kick mine", "queue ls mine", "once --list", "once --now mine", "sequence mine",
	"redis init -g mine", "redis status -g mine", "redis history -g mine", "redis switch -g mine",
	"undo REV --overwrite --live-state --only /*/mine/**", "dump --dir DIR /redis/mine --live-state",
}

// administer lets an administrator act on the files of the keys.
func (w *world) administer(round int) {
	newest := int64(0)
	for _, f := range w.files("/*/mine/**") {
		newest = max(newest, f.Rev)
	}
	words := strings.NewReplacer("REV", fmt.Sprint(newest), "DIR", w.t.TempDir())
	w.command(words.Replace(commands[round%len(commands)]))

	ctx, cancel := context.WithTimeout(w.t.Context(), 300*time.Millisecond)
	defer cancel()
	switch round % 5 {
	case 0:
		w.breakLocks()
	case 1:
		if held, err := lock.Acquire(ctx, w.admin, "mine"); err == nil {
			held.Release(ctx)
		}
	case 2:
		for range election.Observe(ctx, w.DB, "mine") {
		}
	case 3:
		q, err := queue.Open(w.DB, "mine")
		w.check(err)
		if job, err := q.Reserve(ctx, w.admin); err == nil {
			_ = job.Done(ctx)
		}
	case 4:
		for set := range registry.Watch(ctx, w.DB, "mine") {
			for _, in := range set {
				if strings.Contains(in.Addr, ";") {
					w.t.Errorf("a reader gets the address %q", in.Addr)
				}
			}
		}
	}
}

func (w *world) breakLocks() {
	for _, f := range w.files("/lock/mine/e/*") {
		w.command(fmt.Sprintf("lock --break %d mine", f.Rev))
	}
}

func (w *world) command(line string) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 300*time.Millisecond)
	defer cancel()
	var out output.Buffer
	w.Run(ctx, append([]string{"-a", w.Addr}, strings.Fields(line)...), nil, strings.NewReader(""), &out, &out)
	if strings.Contains(out.String(), "\x1b") {
		w.t.Errorf("doozer %s passes a control character to the terminal: %q", line, out.String())
	}
}
