package agent

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// answer serves lis as a Redis that has one reply to all commands. It returns their number.
func answer(t *testing.T, lis net.Listener, reply string) *atomic.Int64 {
	var commands atomic.Int64
	serveAll(t, lis, func(c io.ReadWriter) {
		for in := bufio.NewScanner(c); in.Scan(); {
			if strings.HasPrefix(in.Text(), "*") {
				commands.Add(1)
				io.WriteString(c, reply+"\r\n")
			}
		}
	})
	return &commands
}

// serveAll calls serve for each connection to lis until the end of the test. It returns the address.
func serveAll(t *testing.T, lis net.Listener, serve func(io.ReadWriter)) string {
	var wg sync.WaitGroup
	t.Cleanup(func() {
		lis.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for c, err := lis.Accept(); err == nil; c, err = lis.Accept() {
			context.AfterFunc(t.Context(), func() { c.Close() })
			wg.Go(func() { serve(c) })
		}
	})
	return lis.Addr().String()
}

func listen(t *testing.T) net.Listener {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return lis
}

// TestRefusingReplies checks single connections and the pool. TestLoginCheck provokes these replies.
func TestRefusingReplies(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]bool{
		"-WRONGPASS invalid username-password pair or user is disabled.":                    true,
		"-NOAUTH Authentication required.":                                                  true,
		"-ERR AUTH <password> called without any password configured for the default user.": true,
		"-ERR max number of clients reached":                                                false,
		"-NOPERM User NOAUTH has no permissions to run the 'info' command":                  false,
	} {
		lis := listen(t)
		answer(t, lis, reply)
		l := loginCheck{env: testEnv(t, replica.Target{Addr: lis.Addr().String(), Password: "a"})}
		l.cfg.Redis = lis.Addr().String()
		poll.Until(t, "the result for "+reply, func() bool {
			l.at = time.Time{}
			l.check(t.Context(), credentials{password: "a"})
			return l.refused == want
		})
		if _, err := l.redis.info(t.Context()); errors.Is(err, replica.ErrLogin) != want {
			t.Errorf("%q is ErrLogin: %t", err, !want)
		}
	}
}

func TestRefusedPasswordIsNotPassedOn(t *testing.T) {
	t.Parallel()
	lis := listen(t)
	commands := answer(t, lis, "-ERR unknown command")
	s := setup{env: testEnv(t, replica.Target{Addr: lis.Addr().String()})}
	s.login.tried = credentials{password: "new"}
	for _, refused := range []bool{true, false} {
		s.login.refused = refused
		err := s.setMasterAuth(t.Context())
		if sent := commands.Load() > 0; sent == refused {
			t.Errorf("refused: %t, sent to Redis: %t, %v", refused, sent, err)
		}
	}
}

func TestAcceptsLogin(t *testing.T) {
	t.Parallel()
	a := &Agent{env: &env{cfg: Config{Name: "self"}}}
	for _, tt := range []struct {
		name  string
		alive bool
		stat  failover.Stat
		want  bool
	}{
		{"replica", true, failover.Stat{Role: failover.RoleReplica}, true},
		{"self", true, failover.Stat{Role: failover.RoleReplica}, false},
		{"no agent", false, failover.Stat{Role: failover.RoleReplica}, false},
		{"down", true, failover.Stat{Role: failover.RoleDown}, false},
		{"refused", true, failover.Stat{Role: failover.RoleReplica, LoginRefused: true}, false},
	} {
		n := failover.NodeView{Alive: tt.alive, Stat: tt.stat}
		n.Name = tt.name
		if a.acceptsLogin(n) != tt.want {
			t.Errorf("%s: want %t", tt.name, tt.want)
		}
	}
}

// TestLoginCheck changes the password in Redis, and not in the agent.
func TestLoginCheck(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	l := loginCheck{env: testEnv(t, replica.Target{Addr: s.Addr})}
	l.cfg.Redis = s.Addr
	for _, tt := range []struct {
		agent, redis string
		refused      bool
	}{
		{"", "", false}, {"", "a", true}, {"a", "a", false}, {"a", "b", true}, {"a", "a", false}, {"a", "", true},
	} {
		s.Do("CONFIG", "SET", "requirepass", tt.redis)
		s.Until("the agent has noticed it", func() bool {
			l.at = l.at.Add(-loginEvery)
			l.check(t.Context(), credentials{password: tt.agent})
			return l.refused == tt.refused
		})
	}
	s.Kill()
	for age, want := range map[time.Duration]bool{-time.Hour: false, checkEvery: true} {
		last := time.Now().Add(-age)
		l.at = last
		l.check(t.Context(), l.tried)
		if checked := !l.at.Equal(last); checked != want || !l.refused {
			t.Errorf("%v after a refusal, without a reply: checked %t, refused %t", age, checked, l.refused)
		}
	}
}

// TestRefusedReplica gives a wrong password to the agent of the replica that would win a tie.
func TestRefusedReplica(t *testing.T) {
	t.Parallel()
	var wrong atomic.Pointer[node]
	g := newGroupWith(t, 3, nil, func(n *node) {
		n.cfg.Credentials = func() (string, string) {
			if wrong.Load() == n {
				return "", "wrong"
			}
			return "", "right"
		}
	}, "requirepass right")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	wrong.Store(o)
	g.await("the replica has a note", func(v failover.View) bool {
		n, _ := v.Node(o.name)
		return n.Stat.LoginRefused && n.Stat.Note == refusedNote || strings.Contains(n.Stat.Note, "WRONGPASS")
	})
	if got := o.redis.Do("CONFIG", "GET", "masterauth"); got != "[masterauth right]" {
		t.Error(got)
	}
	m.redis.Kill()
	next, _ := g.awaitMaster(v.Epoch)
	wrong.Store(nil)
	g.awaitReplicas(next, m)
}

// TestMasterRefusesPassword checks that a replica reports it while its link still works.
func TestMasterRefusesPassword(t *testing.T) {
	t.Parallel()
	g := newGroupWith(t, 2, nil, func(n *node) { n.cfg.Password = "old" }, "requirepass old")
	m, v := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	m.redis.Do("CONFIG", "SET", "requirepass", "new")
	meter := lagMeter{env: o.agent.env}
	o.until("the link has a note", func() bool {
		s := o.agent.stats.get()
		return meter.measure(t.Context(), &v, &s) && s.Link == "up" && strings.Contains(s.LinkWhy, "WRONGPASS")
	})
}

// TestLastRefusedReplica checks that a replica with a refused password bids if no other can.
func TestLastRefusedReplica(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	o.redis.Do("CONFIG", "SET", "requirepass", "first")
	o.awaitNote(refusedNote)
	m.redis.Kill()
	g.await("it is elected", func(v failover.View) bool { return v.Register.Node == o.name })
}

// TestLockedOutReplica checks that a replica whose agent can't connect doesn't count as busy.
func TestLockedOutReplica(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 2, nil)
	m, _ := g.awaitMaster(0)
	g.awaitReady(m)
	o := g.others(m)[0]
	o.redis.Do("CONFIG", "SET", "requirepass", "other")
	o.redis.Do("CLIENT", "KILL", "TYPE", "normal")
	g.await("it is down, without a link", func(v failover.View) bool {
		n, _ := v.Node(o.name)
		return n.Stat.Role == failover.RoleDown && n.Stat.Link == ""
	})
}
