package integration

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// app is a program with its own key, which follows /app/*.
type app struct {
	t     *testing.T
	c     *doozertest.Cluster
	admin *client.Client
	key   string // the path of its key file
	rule  []byte
	cache string
}

// withApp runs test with a cluster in which /app/limit is 1.
func withApp(t *testing.T, nodes int, test func(*testing.T, *app)) {
	doozertest.Run(t, doozertest.Options{Nodes: nodes, Keys: true}, func(t *testing.T, c *doozertest.Cluster) {
		dir := t.TempDir()
		a := &app{t: t, c: c, admin: c.Client(), key: filepath.Join(dir, "app.key"), cache: filepath.Join(dir, "cache")}
		file, key, err := keys.NewClient(c.KeyFile(), "app")
		check(t, err)
		check(t, os.WriteFile(a.key, file, 0o600))
		a.rule = []byte("key " + key + "\nread /app/**\n")
		a.grant()
		a.set("1")
		test(t, a)
	})
}

func (a *app) grant() {
	_, err := a.admin.Set(a.t.Context(), "/ctl/access/app", a.rule)
	check(a.t, err)
}

func (a *app) deny() {
	_, err := a.admin.Del(a.t.Context(), "/ctl/access/app")
	check(a.t, err)
}

func (a *app) set(limit string) {
	_, err := a.admin.Set(a.t.Context(), "/app/limit", []byte(limit))
	check(a.t, err)
}

func (a *app) open(target string) *client.Client {
	db, err := client.Open(a.t.Context(), target, client.WithoutWait(), client.WithDialOptions(grpc.WithContextDialer(a.c.Dial)))
	check(a.t, err)
	a.t.Cleanup(func() { db.Close() })
	return db
}

// follow starts a Follower with a new client and the cache file.
func (a *app) follow(target, glob string) (*client.Follower, error) {
	f, err := client.Follow(a.t.Context(), a.open(target), glob, client.CacheFile(a.cache))
	if err == nil {
		a.t.Cleanup(func() { f.Close() })
	}
	return f, err
}

func (a *app) start() *client.Follower {
	a.t.Helper()
	f, err := a.follow(a.key, "/app/*")
	check(a.t, err)
	return f
}

// expect checks the next result of f.Next.
func (a *app) expect(f *client.Follower, limit string, want error) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	if v, err := f.Next(ctx); string(v.Files["/app/limit"].Value) != limit || !errors.Is(err, want) {
		a.t.Fatalf("limit %q, %v; want %q, %v", v.Files["/app/limit"].Value, err, limit, want)
	}
}

func TestFollowerOutlastsDenial(t *testing.T) {
	withApp(t, 1, func(t *testing.T, a *app) {
		f := a.start()
		a.expect(f, "1", nil)
		a.deny()
		a.expect(f, "1", client.ErrDenied)
		a.set("2")
		synctest.Sleep(time.Minute)
		if _, err := f.View(); !errors.Is(err, client.ErrDenied) || f.Age() < time.Minute {
			t.Errorf("during the denial: %v, age %v", err, f.Age())
		}
		a.grant()
		a.expect(f, "2", nil) // and no second denial
	})
}

func TestFollowViewsOutlastsDenial(t *testing.T) {
	withApp(t, 1, func(t *testing.T, a *app) {
		a.deny()
		db := a.open(a.key)
		var errs []error
		for v, err := range client.FollowViews(t.Context(), db, "/app/*") {
			errs = append(errs, err)
			if len(errs) == 1 {
				a.grant()
			} else if len(v.Files) == 1 {
				db.Close()
			}
		}
		if len(errs) != 3 || !errors.Is(errs[0], client.ErrDenied) || errs[1] != nil || !errors.Is(errs[2], client.ErrClosed) {
			t.Errorf("errors %v", errs)
		}
	})
}

// Age and Outage report each kind of outage, and its end. AwaitOutage returns when it begins.
func TestAgeAndOutage(t *testing.T) {
	crash := func(n int) func(*doozertest.Cluster) {
		return func(c *doozertest.Cluster) {
			for _, node := range c.Nodes()[:n] {
				node.Crash()
			}
		}
	}
	for name, tt := range map[string]struct {
		fault func(*doozertest.Cluster)
		want  error
	}{
		"one node":    {crash(1), nil},
		"no majority": {crash(2), client.ErrNoQuorum},
		"all nodes":   {crash(3), client.ErrUnreachable},
		"a firewall":  {func(c *doozertest.Cluster) { c.CutClients() }, client.ErrUnreachable},
		"one node returns": {func(c *doozertest.Cluster) {
			crash(3)(c)
			c.Nodes()[0].Restart()
		}, client.ErrNoQuorum},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "no majority" {
				need.Slow(t)
			}
			withApp(t, 3, func(t *testing.T, a *app) {
				db := a.open(a.key)
				f, err := client.Follow(t.Context(), db, "/app/*")
				check(t, err)
				defer f.Close()
				// stays checks the state in each of the 20 s that follow the next 10.
				stays := func(when string, want error) {
					synctest.Sleep(10 * time.Second)
					for range 20 {
						synctest.Sleep(time.Second)
						if err := db.Outage(); !errors.Is(err, want) || (f.Age() > 3*time.Second) != (want != nil) {
							t.Fatalf("%s: age %v, %v; want %v", when, f.Age(), err, want)
						}
					}
				}
				awaited := make(chan error, 1)
				go func() { awaited <- db.AwaitOutage(t.Context()) }()
				stays("before", nil)
				if len(awaited) > 0 {
					t.Fatal("AwaitOutage has returned before the fault:", <-awaited)
				}
				tt.fault(a.c)
				stays("during the fault", tt.want)
				if tt.want != nil && len(awaited) == 0 {
					t.Error("AwaitOutage has missed the fault")
				}
				a.c.Heal()
				for _, n := range a.c.Nodes()[:2] {
					n.Restart()
				}
				stays("afterwards", nil)
			})
		})
	}
}

func TestFollowStartsFromCacheFile(t *testing.T) {
	withApp(t, 1, func(t *testing.T, a *app) {
		f := a.start()
		a.set("2")
		synctest.Sleep(time.Hour)
		a.c.CutClients()
		synctest.Sleep(time.Minute)
		began := time.Now()
		second := a.start() // as if the first had crashed
		if age := second.Age(); time.Since(began) != time.Second || age < time.Minute || age > 7*time.Minute {
			t.Errorf("started after %v, with the age %v", time.Since(began), age)
		}
		a.expect(second, "2", nil)
		f.Close()
		a.c.Heal()
		a.expect(second, "2", nil)
		a.set("3")
		a.expect(second, "3", nil)
		second.Close()
		a.c.CutClients()
		a.expect(a.start(), "3", nil)
	})
}

func TestCacheFileServesNothingElse(t *testing.T) {
	withApp(t, 1, func(t *testing.T, a *app) {
		a.start().Close()
		a.c.CutClients()
		if _, err := a.follow(a.key, "/app/l*"); !client.Unavailable(err) {
			t.Errorf("another glob: %v", err)
		}
		if _, err := a.follow("127.0.0.1:1", "/app/*"); !client.Unavailable(err) {
			t.Errorf("another store: %v", err)
		}
		a.c.Heal()
		for cache, want := range map[string]string{a.key: "is not a cache file", a.key + ".d/cache": "no such file"} {
			a.cache = cache
			if _, err := a.follow(a.key, "/app/*"); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the cache %s: %v", cache, err)
			}
		}
	})
}

// A denied key doesn't get the files from the cache, not even during a later outage.
func TestDenialDeletesCacheFile(t *testing.T) {
	need.Slow(t)
	withApp(t, 1, func(t *testing.T, a *app) {
		exists := func(when string, want bool) {
			t.Helper()
			synctest.Sleep(time.Minute)
			if _, err := os.Stat(a.cache); errors.Is(err, fs.ErrNotExist) == want {
				t.Errorf("%s: %v", when, err)
			}
		}
		f := a.start()
		a.deny()
		exists("during a denial", false)
		a.grant()
		exists("afterwards", true)
		f.Close()
		a.deny()
		if _, err := a.follow(a.key, "/app/*"); !errors.Is(err, client.ErrDenied) {
			t.Errorf("a denied start: %v", err)
		}
		exists("after a denied start", false)
	})
}

// The node loses its data, and founds another cluster. Later its data returns.
func TestReplacedStore(t *testing.T) {
	need.Slow(t)
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		a := &app{t: t, c: c, admin: c.Client()}
		db, node := a.admin, c.Nodes()[0]
		a.set("1")
		f, err := client.Follow(t.Context(), db, "/app/*")
		check(t, err)
		defer f.Close()
		a.expect(f, "1", nil)
		ended := make(chan error, 1)
		go func() { _, err := db.Wait(t.Context(), "/never", 0); ended <- err }()
		aside := filepath.Join(t.TempDir(), "data")
		replace := func() {
			node.Crash()
			check(t, os.Rename(node.Dir(), aside))
			node.Restart()
		}
		restore := func() {
			node.Crash()
			check(t, os.RemoveAll(node.Dir()))
			check(t, os.Rename(aside, node.Dir()))
			node.Restart()
		}
		for range 3 {
			replace()
			synctest.Sleep(25 * time.Second)
			restore()
			synctest.Sleep(5 * time.Second)
		}
		if _, err := f.View(); err != nil || len(ended) > 0 {
			t.Fatalf("after brief replacements: %v, and %d watches have ended", err, len(ended))
		}

		replace()
		began := time.Now()
		isFinal := func(what string, err error) {
			t.Helper()
			isReplaced := errors.Is(err, client.ErrReplaced) && errors.Is(err, client.ErrWrongCluster)
			if !isReplaced || client.Unavailable(err) || client.Retryable(err) || time.Since(began) > 36*time.Second {
				t.Errorf("%s, after %v: %v", what, time.Since(began), err)
			}
		}
		a.expect(f, "1", client.ErrReplaced)
		isFinal("watch", <-ended)
		isFinal("outage", db.Outage())
		_, err = db.Get(t.Context(), "/app/limit")
		isFinal("get", err)
		for _, err = range db.Log(t.Context(), "/app/*") {
		}
		isFinal("log", err)
		restore()
		a.expect(f, "1", nil)
	})
}
