package liveness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/sys/bootclock"
)

// wrappedStore hides the type of the fake store, as a wrapper in a program's own
// tests does.
type wrappedStore struct{ Store }

// In a bubble, a session with default options uses the bubble's time. It is lost
// when it loses contact with the store, and other clients delete it after its TTL,
// even though the process is still running.
func TestBubbleTime(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		c := st.Client()
		s, err := Open(t.Context(), wrappedStore{c})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		g, ctx := span(t, s)
		synctest.Sleep(time.Hour)
		if !live(ctx) {
			t.Fatal("lost while the store was reachable")
		}
		died := awaitDeath(t, st.Client(), g.ID())
		synctest.Sleep(time.Hour)
		if !live(ctx) || expired(died) {
			t.Fatal("the session ended although its owner is alive")
		}
		c.Cut()
		synctest.Sleep(DefaultTTL)
		if !errors.Is(context.Cause(ctx), ErrLost) {
			t.Error("the span lasted longer than the TTL")
		}
		<-died
		c.Heal()
	})
}

// Outside a bubble, the machine's alarm ends a span, although no heartbeat returns.
func TestMachineAlarm(t *testing.T) {
	t.Parallel()
	st := &hangingStore{Store: fakestore.New().Client()}
	s, err := Open(t.Context(), st, withTTL(MinTTL))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, ctx := span(t, s)
	st.hang.Lock()
	defer st.hang.Unlock()
	select {
	case <-ctx.Done():
	case <-time.After(time.Minute):
		t.Error("the span has outlasted its deadline")
	}
}

// hangingStore is a Store whose writes wait while hang is locked.
type hangingStore struct {
	Store
	hang sync.Mutex
}

func (s *hangingStore) Txn(ctx context.Context, txn client.Txn) (int64, error) {
	s.hang.Lock()
	defer s.hang.Unlock()
	return s.Store.Txn(ctx, txn)
}

func TestMachineTime(t *testing.T) {
	if inBubble() {
		t.Error("the machine's time was mistaken for a bubble's")
	}
}

// A guard compares deadlines of another process with its own clock.
func TestBootTimeIsShared(t *testing.T) {
	if os.Getenv("PRINT_BOOT_TIME") != "" {
		fmt.Println(int64(bootclock.Now()))
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestBootTimeIsShared$")
	cmd.Env = append(os.Environ(), "PRINT_BOOT_TIME=1", "GORACE=atexit_sleep_ms=0")
	before := bootclock.Now()
	out, err := cmd.Output()
	after := bootclock.Now()
	var other time.Duration
	fmt.Sscan(string(out), &other)
	if err != nil || other <= before || other > after {
		t.Errorf("another process read %v between %v and %v: %v", other, before, after, err)
	}
}

// A program may have more sessions than file descriptors, so an ordinary one needs none.
func TestOrdinarySessionPolls(t *testing.T) {
	cfg, err := newConfig(nil)
	if err != nil {
		t.Fatal(err)
	}
	alarm, polling := cfg.newAlarm(), bootclock.NewPollingAlarm(bootclock.Now, time.Hour)
	defer alarm.Close()
	if reflect.TypeOf(alarm) != reflect.TypeOf(polling) {
		t.Errorf("the alarm is a %T", alarm)
	}
}
