package livestate_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/barrier"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/sequence"
	"github.com/doozer-store/doozer/client/session/sessiontest"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

const (
	id    = "0123456789abcdef0123456789abcdef"
	owned = id + "-1"
)

func TestKindOf(t *testing.T) {
	redis := failover.Paths("cache")
	for want, files := range map[livestate.Kind]map[string]string{
		livestate.None: {
			"/app/limit":                 "1",
			"/session/timeout":           `{"v":1,"ttl_ms":1000}`,
			"/session/" + id:             `{"user":"ann"}`,
			"/lock/door/conf":            `{"v":1}`,
			"/lock/door/e/key-1":         "",
			"/a/lock/b/e/" + owned:       "",
			"/service/web/db-1":          "",
			"/service/" + owned:          "",
			"/service/web/" + owned:      "10.0.0.1",
			"/service/a/" + owned:        `{"Address":"h","Meta":{"v":"2.1"}}`,
			"/service/b/" + owned:        `{"v":2,"port":8080}`,
			"/service/c/" + owned:        `{"v":1,"addr":"h:1","meta":{"a":"b"},"weight":1}`,
			"/service/d/" + owned:        `{"v": 1, "addr": "h:1"}`,
			"/service/e/" + id + "-db":   `{"v":1,"addr":"h:1"}`,
			"/service/f/static-" + owned: `{"v":1,"addr":"h:1"}`,
			"/barrier/a/" + owned:        `{"v":1}`,
			"/flag-seen/a/" + owned:      `{"v":1,"who":"ann"}`,
			"/lock/a/conf":               `{"v":1,"door":{"mode":"auto","limit":1}}`,
			"/lock/a/val":                `{"a":{"v":1,"term":1,"value":""}}`,
			"/queue/mail/delayed/max":    "5",
			"/once/banner":               "true",
			"/sequence/format":           "INV-1",
			"/sequence/invoice/digits":   "6",
			redis.Register():             "10.0.0.1:6379",
			redis.Node("a"):              `{"addr":"10.0.0.1:6379"}`,
			redis.Conf():                 `{"v":1}`,
		},
		livestate.Locks:     {"/lock/a/conf": `{"v": 1, "mode": "mutex", "limit": 1}`}, // from another language
		livestate.Services:  {"/service/a/" + owned: `{"v":1,"addr":"h:1","meta":{"":"é\n","a":"\"}\\"}}`},
		livestate.Barriers:  {"/barrier/a/" + owned: `{"v":1,"count":2,"open":true}`},
		livestate.Sequences: {"/sequence/invoice": "1000\n"},
		livestate.Jobs: { // as the restore of an earlier release has left it
			"/queue/mail/buried/1-2-3": `{"reason":"x","tries":0,"ttr_ms":1000,"v":1}` + "\n\xff",
		},
		livestate.RedisFailover: {
			redis.Register():    encode(t, failover.Register{}),
			redis.Cmd():         encode(t, failover.Cmd{}),
			redis.Node("a"):     encode(t, failover.Node{}),
			redis.Stat("a"):     encode(t, failover.Stat{}),
			redis.Floor("a"):    encode(t, failover.Position{}),
			redis.Bid(7, "a"):   encode(t, failover.Bid{}),
			redis.Hist(7):       encode(t, failover.Hist{}),
			redis.Spare("conf"): "   ",
		},
		livestate.EtcdLeases: {
			etcdfile.Lease(-1):                 "10 ann",
			etcdfile.LeasedKey(7, []byte("a")): "a",
			etcdfile.StateDir + "lock":         "",
			etcdfile.Compacted:                 "12",
		},
	} {
		for path, value := range files {
			if got := livestate.KindOf(path, []byte(value)); got != want {
				t.Errorf("KindOf(%s, %q) = %v, want %v", path, value, got, want)
			}
		}
	}
}

func encode(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestRequested(t *testing.T) {
	for _, c := range []struct {
		glob string
		kind livestate.Kind
		want bool
	}{
		{"/**", livestate.Locks, false},
		{"/lock/**", livestate.Locks, true},
		{"/lock/a/conf", livestate.Locks, true},
		{"/lock*/**", livestate.Locks, false},
		{"/lock/**", livestate.Sequences, false},
		{"/redis/**", livestate.RedisFailover, false},
		{"/redis/cache/*", livestate.RedisFailover, false},
		{"/redis/cache/master", livestate.RedisFailover, true},
		{"/app/**", livestate.None, false},
	} {
		if got := livestate.Requested(c.glob, c.kind); got != c.want {
			t.Errorf("Requested(%s, %v) = %v", c.glob, c.kind, got)
		}
	}
}

// TestRecipes checks that every file that a recipe writes is live state of its kind.
func TestRecipes(t *testing.T) {
	for _, c := range []struct {
		kind livestate.Kind
		run  func(ctx context.Context, p *sessiontest.Program) error
	}{
		{livestate.Locks, func(ctx context.Context, p *sessiontest.Program) error {
			_, err := lock.Acquire(ctx, p.Session, "a")
			return err
		}},
		{livestate.Locks, func(ctx context.Context, p *sessiontest.Program) error {
			return election.Run(ctx, p.Session, "a", "here", func(ctx context.Context, _ *election.Leadership) error {
				<-ctx.Done()
				return nil
			})
		}},
		{livestate.Services, func(ctx context.Context, p *sessiontest.Program) error {
			_, err := registry.Join(ctx, p.Session, "a", registry.Instance{Addr: "10.0.0.1:80"})
			return err
		}},
		{livestate.Barriers, func(ctx context.Context, p *sessiontest.Program) error { return barrier.Wait(ctx, p.Session, "a", 2) }},
		{livestate.FlagGroups, func(ctx context.Context, p *sessiontest.Program) error {
			f, err := flags.Open(ctx, p.Client, "a", flags.Config{})
			if err == nil {
				<-ctx.Done()
				f.Close()
			}
			return err
		}},
		{livestate.Jobs, func(ctx context.Context, p *sessiontest.Program) error {
			q, err := queue.Open(p.Client, "a")
			if err == nil {
				_, err = q.Put(ctx, []byte("x"))
			}
			return err
		}},
		{livestate.Runs, func(ctx context.Context, p *sessiontest.Program) error {
			return once.Every(ctx, p.Session, "a", time.Hour, func(context.Context, *once.Turn) error { return nil })
		}},
		{livestate.Sequences, func(ctx context.Context, p *sessiontest.Program) error {
			s, err := sequence.Open(p.Client, "a", 1)
			if err == nil {
				_, err = s.Next(ctx)
			}
			return err
		}},
	} {
		t.Run(c.kind.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := fakestore.New()
				p := sessiontest.Start(t, st)
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan error, 1)
				go func() { done <- c.run(ctx, p) }()
				synctest.Wait()
				seen := false
				for f, err := range p.Client.Walk(t.Context(), "/**") {
					if err != nil {
						t.Fatal(err)
					}
					if strings.HasPrefix(f.Path, "/ctl/") {
						continue
					}
					kind := livestate.KindOf(f.Path, f.Value)
					seen = seen || kind == c.kind
					if kind == livestate.None {
						t.Errorf("%s is not live state", f.Path)
					}
				}
				if !seen {
					t.Errorf("no file is of kind %q", c.kind)
				}
				cancel()
				<-done
			})
		})
	}
}

func TestIsSessionAgreesWithShape(t *testing.T) {
	id := strings.Repeat("0aF9", 8)
	for _, dir := range []string{"/session/", "/session/a/", "/sessions/", "/lock/", "/", ""} {
		for _, name := range []string{id, id[2:], id + "00", id + "/a", id + "\n", "g" + id[1:], ""} {
			path := dir + name
			want := livestate.KindAt(path) == livestate.Sessions
			if got := livestate.IsSession(path); got != want {
				t.Errorf("IsSession(%q) = %v, want %v", path, got, want)
			}
		}
	}
}
