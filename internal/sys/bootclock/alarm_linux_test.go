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
	a.timer.Stop() // as during a suspension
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

// In a busy program, the goroutine that reads the kernel's timer may not run for seconds.
func TestKernelAlarmNeedsNoPoller(t *testing.T) {
	alarm := NewAlarm(time.Hour)
	defer alarm.Close()
	a := alarm.(*kernelAlarm)
	if err := a.file.SetReadDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	a.reader.Wait()
	a.Set(Now() + time.Millisecond)
	select {
	case <-a.Rings():
	case <-time.After(time.Minute):
		t.Error("the alarm has not rung")
	}
}
