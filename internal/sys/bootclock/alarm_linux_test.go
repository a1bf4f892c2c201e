package bootclock

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A test can't suspend the machine, so it asks the kernel whether the timer would count that.
func TestKernelAlarmCountsSuspension(t *testing.T) {
	alarm := NewAlarm(time.Millisecond)
	defer alarm.Close()
	a, ok := alarm.(*kernelAlarm)
	if !ok {
		t.Fatalf("the alarm is a %T", alarm)
	}
	at := Now() + 20*time.Millisecond
	a.Set(at)
	info, err := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", a.fd))
	if want := fmt.Sprintf("clockid: %d\n", unix.CLOCK_BOOTTIME); !strings.Contains(string(info), want) {
		t.Errorf("the timer lacks %q: %s, %v", want, info, err)
	}
	select {
	case <-a.Rings():
		if early := at - Now(); early > 0 {
			t.Errorf("the alarm rang %v early", early)
		}
	case <-time.After(time.Minute):
		t.Error("the alarm has not rung")
	}
}
