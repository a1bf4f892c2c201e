package server

import (
	"testing"
	"testing/synctest"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"google.golang.org/grpc/test/bufconn"
)

// openWaiters opens a watch or Await of each kind. Each sends its name to ended when it
// fails, which must be with NO_QUORUM.
func openWaiters(t *testing.T, n *node) (ended chan string) {
	ended = make(chan string, 6)
	run := func(name string, wait func() doozerpb.Code) {
		go func() {
			code := wait()
			if t.Context().Err() == nil {
				if code != doozerpb.Code_NO_QUORUM {
					t.Errorf("%s ended with %v", name, code)
				}
				ended <- name
			}
		}()
	}
	for name, local := range map[string]bool{"": false, "local ": true} {
		req := &doozerpb.WatchRequest{Glob: "/a", Local: local}
		run(name+"Watch", func() doozerpb.Code {
			stream, err := n.client.Watch(t.Context(), req)
			for err == nil {
				_, err = stream.Recv()
			}
			code, _ := codeOf(err)
			return code
		})
		set := openSet(t, n)
		set.open(n, req)
		run(name+"Watches", func() doozerpb.Code {
			for {
				m, err := set.stream.Recv()
				if err != nil {
					return doozerpb.Code_INTERNAL
				}
				if e := m.Told[0].Error; e != nil {
					return e.Code
				}
			}
		})
	}
	n.set(t, "/l/a", "")
	await := &doozerpb.AwaitRequest{Glob: "/l/*", Before: n.set(t, "/l/b", ""), WaitMs: longWait}
	ctx := testContext(t) // without a deadline, the node responds after its default timeout
	run("Await", func() doozerpb.Code {
		_, err := n.client.Await(ctx, await)
		code, _ := codeOf(err)
		return code
	})
	waitForSubs(t, n, 5)
	return ended
}

// A node that no majority confirms ends all watches and Awaits, except local watches.
// It does so even though it believes that it has a leader. An election ends none.
func TestCutOff(t *testing.T) {
	for electionTimeout, limit := range map[time.Duration]time.Duration{
		500 * time.Millisecond: 5 * time.Second,
		2 * time.Second:        10 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startOn(t, quota.Limits{}, bufconn.Listen(1<<20), func(c *Config) { c.ElectionTimeout = electionTimeout })
			ended := openWaiters(t, n)
			cutOff := func(d time.Duration) {
				n.c.set(func(f *fakeConsensus) { f.held = true })
				synctest.Sleep(d)
				n.c.set(func(f *fakeConsensus) { f.held = false })
				time.Sleep(time.Second)
			}
			for range 2 {
				cutOff(limit - time.Millisecond)
				if len(ended) > 0 {
					t.Fatalf("%s ended within %v", <-ended, limit)
				}
			}
			cutOff(limit + time.Second)
			got := map[string]bool{}
			for len(ended) > 0 {
				got[<-ended] = true
			}
			if len(got) != 3 || !got["Watch"] || !got["Watches"] || !got["Await"] {
				t.Errorf("ended after %v: %v", limit+time.Second, got)
			}
			if n.hub.Len() != 2 {
				t.Errorf("%d watches remain, want the 2 local ones", n.hub.Len())
			}
		})
	}
}

// Clients leave a node whose age exceeds a second.
func TestAgeOfSlowNode(t *testing.T) {
	for leader, want := range map[uint64]bool{1: false, 2: true} {
		synctest.Test(t, func(t *testing.T) {
			n := startOn(t, quota.Limits{}, bufconn.Listen(1<<20), func(*Config) {})
			n.c.set(func(f *fakeConsensus) {
				f.status.Leader = leader
				f.held = true
			})
			synctest.Sleep(4 * time.Second)
			if age := n.ageWithoutQuorum(); (age > time.Second) != want {
				t.Errorf("node 1 with the leader %d has the age %v", leader, age)
			}
			n.c.set(func(f *fakeConsensus) { f.held = false })
		})
	}
}
