package agenthost

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/healthport"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// runWithPorts gives cfg both ports, and runs it until the test ends.
func runWithPorts(t *testing.T, cfg *Config) {
	cfg.Sentinel, cfg.Web = listen(t), listen(t)
	ended := make(chan error, 1)
	go func() { ended <- Run(t.Context(), *cfg) }()
	t.Cleanup(func() { <-ended })
}

// awaitAnswer waits until an HTTP check fails with why, or succeeds if why is empty.
func awaitAnswer(t *testing.T, cfg *Config, path, why string) {
	t.Helper()
	poll.Retry(t, path, func() error {
		res, err := http.Get("http://" + cfg.Web.Addr().String() + path)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		var a healthport.Answer
		err = json.NewDecoder(res.Body).Decode(&a)
		if err != nil || a.OK != (why == "") || !strings.Contains(a.Why, why) {
			return fmt.Errorf("%+v, %v; want %q", a, err, why)
		}
		return nil
	})
}

// TestPortsSayWhy checks that agents that can't take part don't blame a healthy store.
func TestPortsSayWhy(t *testing.T) {
	t.Parallel()
	store := fakestore.New()
	s := redistest.Start(t, redistest.Fence, "requirepass secret")
	misspelled := config(t, store, "cache", s)
	misspelled.Group = "cahce"
	broken := config(t, store, "broken", s)
	broken.Dir += "/missing"
	cfg := &Config{Agents: []agent.Config{misspelled, broken}, Open: open(store)}
	runWithPorts(t, cfg)
	const unknown = "group cahce does not exist"
	for _, path := range []string{"/health", "/primary", "/replica", "/read"} {
		awaitAnswer(t, cfg, path+"?group=cahce", unknown)
		awaitAnswer(t, cfg, path+"?group=broken", "has stopped")
	}
	poll.Retry(t, "HELLO", func() error {
		c, err := replica.Open(t.Context(), replica.Target{Addr: cfg.Sentinel.Addr().String()})
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err := c.Do(t.Context(), "HELLO"); err == nil || !strings.Contains(err.Error(), unknown) {
			return fmt.Errorf("%v, want %q", err, unknown)
		}
		return nil
	})

	cfg = &Config{Agents: []agent.Config{config(t, store, "locked", s)}, Open: open(store)}
	runWithPorts(t, cfg)
	awaitAnswer(t, cfg, "/health", "NOAUTH")
}

// TestRefusedPassword checks that a master with a wrong password keeps its clients, but is not
// healthy, and has the metric of the alert DoozerRedisWarning.
func TestRefusedPassword(t *testing.T) {
	t.Parallel()
	store := fakestore.New()
	var password atomic.Value
	password.Store("old")
	s := redistest.Start(t, redistest.Fence, "requirepass old")
	a := config(t, store, "g", s)
	a.Credentials = func() (string, string) { return "", password.Load().(string) }
	cfg := &Config{Agents: []agent.Config{a}, Open: open(store)}
	runWithPorts(t, cfg)
	awaitAnswer(t, cfg, "/primary", "")
	password.Store("new")
	awaitAnswer(t, cfg, "/health", "refuses the password")
	awaitAnswer(t, cfg, "/primary", "")
	res, err := http.Get("http://" + cfg.Web.Addr().String() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if text, _ := io.ReadAll(res.Body); !strings.Contains(string(text), `node_warning{group="g",node="n1"} 1`) {
		t.Errorf("no warning in:\n%s", text)
	}
	s.Do("ACL", "SETUSER", "default", ">new")
	awaitAnswer(t, cfg, "/health", "")
}

// TestFailoverNeedsPassword checks that only a Sentinel port with a password may switch a Redis that has one.
func TestFailoverNeedsPassword(t *testing.T) {
	t.Parallel()
	login := func() (string, string) { return "", "secret" }
	for password, want := range map[string]string{"": "--sentinel-auth-file", "secret": "NOGOODSLAVE"} {
		store := fakestore.New()
		a := config(t, store, "g", redistest.Start(t, redistest.Fence, "requirepass secret"))
		a.Credentials = login
		cfg := &Config{Agents: []agent.Config{a}, Open: open(store)}
		if password != "" {
			cfg.Credentials = login
		}
		runWithPorts(t, cfg)
		awaitAnswer(t, cfg, "/primary", "")
		c, err := replica.Open(t.Context(), replica.Target{Addr: cfg.Sentinel.Addr().String(), Password: password})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Do(t.Context(), "SENTINEL", "FAILOVER", "g"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the reply is %v, want %s", err, want)
		}
	}
}

// TestSharedLogin checks which passwords the Sentinel port accepts. The agent's is "old".
func TestSharedLogin(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, user, port, redis, want string }{
		{"one password", "", "old", ">old", "old"},
		{"two passwords", "", "old", ">old >new", "old new"},
		{"a named user", "default", "old", ">old >new", "old new"},
		{"a separate password", "", "port", ">old >new", "port"},
		{"no password in Redis", "", "old", "nopass", "old"},
		{"a named user without one", "default", "old", "nopass", "old"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			store := fakestore.New()
			s := redistest.Start(t, redistest.Fence)
			for rule := range strings.FieldsSeq(tt.redis) {
				s.Do("ACL", "SETUSER", "default", rule)
			}
			a := config(t, store, "g", s)
			a.Credentials = func() (string, string) { return tt.user, "old" }
			cfg := &Config{Agents: []agent.Config{{Group: "open"}, a}, Open: open(store)}
			cfg.Credentials = func() (string, string) { return tt.user, tt.port }
			runWithPorts(t, cfg)
			poll.Retry(t, "the port accepts "+tt.want, func() error {
				c, err := replica.Open(t.Context(), replica.Target{Addr: cfg.Sentinel.Addr().String()})
				if err != nil {
					return err
				}
				defer c.Close()
				for _, password := range []string{"old", "new", "port", "wrong", ""} {
					for _, user := range []string{"default", "other"} {
						valid := user == "default" && slices.Contains(strings.Fields(tt.want), password)
						_, err := c.Do(t.Context(), "AUTH", user, password)
						if err == nil && !valid {
							t.Fatalf("the port accepts %s with %q", user, password)
						}
						if err != nil && (valid || !errors.Is(err, replica.ErrRefused)) {
							return err
						}
					}
				}
				return nil
			})
		})
	}
}

// TestValidPasswordIsNotLogged checks that the usual login leaves no failed AUTH in Redis.
func TestValidPasswordIsNotLogged(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "requirepass secret")
	ok := hasPassword(t.Context(), replica.Target{Addr: s.Addr, Password: "secret"})
	if log := s.Do("ACL", "LOG"); !ok || log != "[]" {
		t.Errorf("accepted: %t; ACL LOG: %s", ok, log)
	}
}
