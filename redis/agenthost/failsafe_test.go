package agenthost

import (
	"context"
	"crypto/tls"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/redistest"
)

// TestFailsafeWithoutWeb checks that a failsafe master continues without the store
// if the agents have no HTTP port and reach each other only at their Sentinel ports,
// which may need TLS, a certificate and a password.
func TestFailsafeWithoutWeb(t *testing.T) {
	t.Parallel()
	cert := redistest.Certify(t)
	for _, secure := range []bool{false, true} {
		t.Run(map[bool]string{false: "plain", true: "secure"}[secure], func(t *testing.T) {
			t.Parallel()
			store := fakestore.New()
			conf := failover.NewConf(2)
			conf.TTLms, conf.GateLagS = 4000, 10
			if _, err := failover.Init(t.Context(), store.Client(), "g", conf); err != nil {
				t.Fatal(err)
			}
			lost := make(chan struct{}, 16)
			servers := make(map[string]*redistest.Server)
			var clients []*fakestore.Client
			for _, name := range []string{"a", "b"} {
				s := redistest.Start(t, redistest.Fence)
				st := store.Client()
				servers[name] = s
				clients = append(clients, st)
				its := agent.Config{Group: "g", Name: name, Redis: s.Addr, Announce: s.Addr, Dir: t.TempDir()}
				cfg := Config{Sentinel: listen(t), Open: func(context.Context) (session.Store, error) { return st, nil }}
				if secure {
					cfg.Sentinel = tls.NewListener(cfg.Sentinel, &tls.Config{
						Certificates: []tls.Certificate{cert.Pair},
						ClientAuth:   tls.RequireAndVerifyClientCert,
						ClientCAs:    cert.Pool,
					})
					cfg.Credentials = func() (user, password string) { return "", "secret" }
					its.SentinelTLS = &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{cert.Pair}}
				}
				its.Logger = slog.New(slog.NewTextHandler(lineWriter(func(text string) {
					if strings.Contains(text, "session deadline passed") {
						lost <- struct{}{}
					}
					if t.Context().Err() == nil {
						t.Log(strings.TrimSpace(text))
					}
				}), nil))
				cfg.Agents = []agent.Config{its}
				ctx, cancel := context.WithCancel(context.Background())
				ended := make(chan error, 1)
				go func() { ended <- Run(ctx, cfg) }()
				t.Cleanup(func() {
					cancel()
					if err := <-ended; err != nil {
						t.Error(err)
					}
				})
			}
			f, err := failover.Follow(t.Context(), store.Client(), "g")
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			v, err := f.Wait(ctx, func(v failover.View) bool {
				// The agents publish their states after their own views have changed.
				m, _ := v.Master()
				return m.Electors == "a b" && m.Stat.Gate == "open" && v.Nodes[0].Stat.Epoch == v.Epoch && v.Nodes[1].Stat.Epoch == v.Epoch
			})
			if err != nil {
				t.Fatalf("no failsafe master: %+v", v)
			}
			for _, c := range clients {
				c.Cut()
			}
			<-lost
			<-lost
			// Without promises, the gate closes within milliseconds.
			taken := 0
			for deadline := time.Now().Add(limit); taken < 1000; time.Sleep(2 * time.Millisecond) {
				if _, err := servers[v.Register.Node].Try("SET", "a", "1"); err == nil {
					taken++
				}
				if time.Now().After(deadline) {
					t.Fatalf("the master accepted %d writes", taken)
				}
			}
			for _, c := range clients {
				c.Heal()
			}
		})
	}
}

// lineWriter calls itself with each line of a log.
type lineWriter func(string)

func (w lineWriter) Write(b []byte) (int, error) {
	w(string(b))
	return len(b), nil
}
