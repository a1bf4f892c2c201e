package agent

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/process"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestSilentAfterScriptKill checks that the probe connects again if a Redis that is
// blocked by a script stops responding while the agent tries to stop the script.
func TestSilentAfterScriptKill(t *testing.T) {
	t.Parallel()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	conf := failover.DefaultConf()
	conf.HangMs = 100
	p := newLivenessProbe(replica.Target{Addr: lis.Addr().String()}, func() failover.Conf { return conf }, func() {}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { p.run(ctx); close(done) }()
	defer func() { cancel(); <-done }()
	for range 2 {
		c, err := lis.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() { // ends with the connection
			for in := bufio.NewScanner(c); in.Scan(); {
				switch strings.ToUpper(in.Text()) {
				case "INFO":
					io.WriteString(c, "$8\r\nrun_id:x\r\n")
				case "CONFIG", "PING":
					io.WriteString(c, "-BUSY Redis is busy running a script.\r\n")
				}
			}
		}()
	}
}

const killedWhy = "Redis did not respond, so its agent killed it"

// TestStatusNote checks that a node whose Redis is down reports that, not how the
// election is going.
func TestStatusNote(t *testing.T) {
	t.Parallel()
	s := &policy.Situation{View: failover.View{Register: failover.Register{State: failover.Electing}}}
	act := &policy.Action{Kind: policy.Idle, Why: "no bids"}
	for _, tt := range []struct {
		local policy.RedisState
		want  string
	}{
		{policy.RedisState{Up: true}, "no bids"},
		{policy.RedisState{Up: true, Loading: true}, "Redis is loading its data"},
		{policy.RedisState{Dead: true}, "the Redis process has exited"},
		{policy.RedisState{Dead: true, Killed: true}, killedWhy},
	} {
		a := &Agent{state: &observedState{local: tt.local}}
		if got := a.statusNote(s, act); got != tt.want {
			t.Errorf("%+v: %q, want %q", tt.local, got, tt.want)
		}
	}
}

func TestStatusNoteOfCopy(t *testing.T) {
	t.Parallel()
	a := &Agent{state: &observedState{local: policy.RedisState{Up: true}}}
	if got := a.statusNote(&policy.Situation{}, &policy.Action{Kind: policy.SaveUniqueData}); !strings.Contains(got, "it is saving data") {
		t.Errorf("the note during a copy is %q", got)
	}
}

// TestKillOnce checks that the agent tries to kill a process only once, and reports
// why that failed.
func TestKillOnce(t *testing.T) {
	t.Parallel()
	k := killer{}
	p := probeState{runID: "1"}
	if why := k.obstacle(&p); why != process.ErrUnknown.Error() {
		t.Errorf("an unknown process: %q", why)
	}
	if err := k.kill(t.Context(), &p); !strings.Contains(err.Error(), process.ErrUnknown.Error()) {
		t.Error(err)
	}
	p.proc.Pid = 1
	if why := k.obstacle(&p); !strings.HasPrefix(why, "process 0: ") {
		t.Errorf("after an attempt: %q", why)
	}
	if k.killed(&p) {
		t.Error("a process that got no signal counts as killed")
	}
	p.runID = "2"
	if why := k.obstacle(&p); why != "" {
		t.Errorf("the next process: %q", why)
	}
	k.forbidden = true
	if why := k.obstacle(&p); !strings.Contains(why, "--no-kill") {
		t.Errorf("with --no-kill: %q", why)
	}
}

// cpuTime is a process whose threads have computed for so long, and that saves nothing.
type cpuTime struct{ main, others time.Duration }

func (c cpuTime) CPU() (main, all time.Duration) { return c.main, c.main + c.others }
func (cpuTime) Saving() int64                    { return 0 }

// TestWatchdog checks after how many seconds a silent Redis hangs, with a limit of ten.
func TestWatchdog(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name          string
		main, others  float64 // percent of a core, by thread
		seconds, want int     // for which it computes, and after which it hangs
	}{
		{"frozen", 0, 0, 0, 10},
		{"paused, with only its timers", 0.3, 0, 999, 10},
		{"a whole core", 100, 0, 999, 100},
		{"a quota", 40, 0, 999, 100},
		{"a crowded host", 1, 0, 999, 100},
		{"frozen during a command", 100, 0, 30, 40},
		{"waiting for a search", 0, 100, 999, 100},
		{"hung, while another thread frees memory", 0, 35, 999, 10},
	} {
		after := func(seconds int) cpuTime {
			percent := float64(min(seconds, tt.seconds)) * float64(time.Second) / 100
			return cpuTime{time.Duration(tt.main * percent), time.Duration(tt.others * percent)}
		}
		var w hangDetector
		w.start(time.Unix(0, 0), after(0))
		got := 0
		for !w.hangs(time.Unix(int64(got), 0), after(got), 10*time.Second) {
			got++
		}
		if got != tt.want {
			t.Errorf("%s: it hangs after %d s, want %d s", tt.name, got, tt.want)
		}
	}
}
