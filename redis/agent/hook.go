package agent

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// changeHook runs the operator's command when the master changes. It runs one command at
// a time. If the master changes several times while a command runs, only the last
// change is reported.
type changeHook struct {
	*env
	news chan struct{} // there is a change to report

	next atomic.Pointer[failover.View] // to report, or nil
	last string                        // state and node last reported; the loop owns it

	failed atomic.Bool // the last call has failed
}

func newChangeHook(e *env) *changeHook { return &changeHook{env: e, news: make(chan struct{}, 1)} }

// notify is called with each view.
func (h *changeHook) notify(v *failover.View) {
	if len(h.cfg.OnChange) == 0 || v.Epoch == 0 {
		return
	}
	if key := string(v.Register.State) + " " + v.Register.Node; key != h.last {
		h.last = key
		view := *v // a copy, because the loop changes its view
		h.next.Store(&view)
		sleep.Wake(h.news)
	}
}

func (h *changeHook) run(ctx context.Context) {
	for {
		select {
		case <-h.news:
		case <-ctx.Done():
			return
		}
		if v := h.next.Swap(nil); v != nil {
			h.call(ctx, v)
		}
	}
}

func (h *changeHook) call(ctx context.Context, v *failover.View) {
	ctx, cancel := context.WithTimeout(ctx, hookLimit)
	defer cancel()
	argv := h.cfg.OnChange
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second // a daemon that the command starts may keep its output open
	role := "replica"
	if v.Register.Node == h.cfg.Name {
		role = "master"
	}
	r := &v.Register
	cmd.Env = append(os.Environ(),
		"DOOZER_REDIS_GROUP="+v.Group, "DOOZER_REDIS_NODE="+h.cfg.Name, "DOOZER_REDIS_ROLE="+role,
		"DOOZER_REDIS_STATE="+string(r.State), "DOOZER_REDIS_EPOCH="+strconv.FormatInt(v.Epoch, 10),
		"DOOZER_REDIS_MASTER="+r.Node, "DOOZER_REDIS_ADDR="+r.Addr, "DOOZER_REDIS_PREV="+r.Prev, "DOOZER_REDIS_WHY="+r.Why)
	out, err := cmd.CombinedOutput()
	failed := err != nil && !errors.Is(err, exec.ErrWaitDelay)
	h.failed.Store(failed)
	if failed {
		h.log.Warn("the hook failed", "command", argv[0], "err", err, "output", string(out[:min(len(out), 1000)]))
	}
}

// warning returns a warning if the last call has failed, or "".
func (h *changeHook) warning() string {
	if h.failed.Load() {
		return "the --on-change command has failed: see the agent's log; a restart of the agent runs it again"
	}
	return ""
}
