package deployment

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/redis/sentinel"
)

// counter is a client of the Sentinel ports that increments a key all the time.
type counter struct {
	mu       sync.Mutex // guards all fields
	value    int64      // the last reply
	writes   int        // acknowledged increments
	err      error      // of the last attempt
	setbacks []string   // replies that were not above the one before
}

// startCounter starts a counter that runs until the end of the test.
func startCounter(t *testing.T, hosts []*host, password string) *counter {
	db := &sentinel.Client{Group: "cache", Password: password}
	for _, h := range hosts {
		db.Ports = append(db.Ports, h.ip+":26379")
	}
	c := new(counter)
	var running sync.WaitGroup
	running.Go(func() {
		defer db.Close()
		for t.Context().Err() == nil {
			c.record(db.Do(t.Context(), "INCR", "counter"))
			time.Sleep(5 * time.Millisecond)
		}
	})
	t.Cleanup(running.Wait)
	return c
}

func (c *counter) record(reply string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	if err != nil {
		return
	}
	value, _ := strconv.ParseInt(reply, 10, 64) // INCR returns a number
	if value <= c.value {
		now := time.Now().Format(time.StampMilli)
		c.setbacks = append(c.setbacks, fmt.Sprintf("%s: INCR returned %d after %d", now, value, c.value))
	}
	c.value = value
	c.writes++
}

// awaitWrites waits for 100 more writes, and checks that the counter has never gone back.
func (c *counter) awaitWrites(t *testing.T) {
	t.Helper()
	c.mu.Lock()
	want := c.writes + 100
	c.mu.Unlock()
	poll.Retry(t, "writes to Redis", func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.setbacks) > 0 {
			t.Fatalf("acknowledged writes were lost: %q", c.setbacks)
		}
		if c.writes < want {
			return fmt.Errorf("%d writes, want %d; last error: %v", c.writes, want, c.err)
		}
		t.Logf("the counter is at %d", c.value)
		return nil
	})
}
