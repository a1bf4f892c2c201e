package main

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
)

// userFiles has the values of a user's files, by path.
type userFiles map[string]string

// newUserFiles returns files below each directory that a recipe uses. Many of them have
// the names of the recipe's own files.
func newUserFiles(r *rand.Rand) userFiles {
	files := userFiles{}
	for path := range strings.FieldsSeq(`
		/session/timeout /redis/host /queue/url /once/banner /sequence/format
		/lock/door/conf /lock/door/val /lock/door/e/key-1 /lock/used/val /service/api/port
		/queue/jobs/delayed/max /queue/jobs/reserved/a-b-c /redis/cache/master /redis/cache/node/a`) {
		files[path] = ""
	}
	dirs := strings.Fields("session lock service barrier flag flag-seen queue once sequence ring redis etcd etcd-state")
	names := strings.Fields("web db-1 max-age 1 conf val e ready buried master node stat hist")
	for _, dir := range dirs {
		for range 12 {
			path := "/" + dir
			for range 1 + r.IntN(3) {
				path += "/" + names[r.IntN(len(names))]
			}
			if files.hasRoomFor(path) {
				files[path] = ""
			}
		}
	}
	return files.changed(r)
}

// hasRoomFor reports whether path is neither above nor below one of the files.
func (files userFiles) hasRoomFor(path string) bool {
	for other := range files {
		if strings.HasPrefix(path, other+"/") || strings.HasPrefix(other, path+"/") {
			return false
		}
	}
	return true
}

// changed returns the same files with other values.
func (files userFiles) changed(r *rand.Rand) userFiles {
	values := []string{"", "1800", "true", "10.0.0.1:6379", "a: 1\nb: 2\n", `{"v":1}`, "{\"limit\":3}\nx", "\xff\x00"}
	next := userFiles{}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		value := files[path]
		// A number in /sequence/NAME is a sequence, whoever has written it.
		for value == files[path] || value == "1800" && filepath.Dir(path) == "/sequence" {
			value = values[r.IntN(len(values))]
		}
		next[path] = value
	}
	return next
}

func (s scene) writeFiles(files userFiles) (rev int64) {
	for paths := range slices.Chunk(slices.Sorted(maps.Keys(files)), 100) {
		var t client.Txn
		for _, path := range paths {
			t.Do = append(t.Do, client.SetOp(path, []byte(files[path])))
		}
		var err error
		rev, err = s.DB.Txn(s.Context(), t)
		s.must(err)
	}
	return rev
}

func (s scene) checkFiles(after string, files userFiles) {
	s.Helper()
	db := s.Cluster.Client()
	for path, want := range files {
		if f, err := db.Get(s.Context(), path); err != nil || string(f.Value) != want {
			s.Errorf("after %s: Get(%s) = %q, %v; want %q", after, path, f.Value, err, want)
		}
	}
}

// sweepForADay runs a program that sweeps, and checks that it has deleted what a dead
// program has left behind. The first tier has a shorter day.
func (s scene) sweepForADay() {
	const dead = "0123456789abcdef0123456789abcdef"
	s.writeFiles(userFiles{
		"/session/" + dead:            `{"v":1,"ttl_ms":15000}`,
		"/lock/used/e/" + dead + "-1": `{"v":1}`,
		"/lock/used/conf":             `{"v":1,"mode":"mutex","limit":1}`,
		"/barrier/go/" + dead + "-1":  `{"v":1,"count":2}`,
	})
	program := s.session(s.DB, session.TTL(time.Hour))
	defer program.Close()
	_, err := lock.Acquire(s.Context(), program, "job")
	s.must(err)
	_, err = registry.Join(s.Context(), program, "api", registry.Instance{Addr: "10.0.0.1:80"})
	s.must(err)
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	err = once.Every(ctx, program, "banner", time.Hour, func(context.Context, *once.Turn) error { return nil })
	if !errors.Is(err, once.ErrBadName) {
		s.Errorf("once.Every(banner) = %v, want ErrBadName", err)
	}
	day := 24 * time.Hour
	if need.Quick() {
		day = 2 * session.MaxTTL
	}
	time.Sleep(day)
	s.awaitFiles("/**"+dead+"*", 0)
	s.awaitFiles("/lock/used/conf", 0)
}

// TestUserFiles checks that nothing takes a user's file for live state.
func TestUserFiles(t *testing.T) {
	need.Slow(t)
	t.Parallel()
	seed := need.Seed()
	t.Logf("DOOZER_TEST_SEED=%d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	slow := func(c *boot.Config) { // so that the day passes quickly
		c.Heartbeat = time.Second
		c.ElectionTimeout = 10 * time.Second
	}
	program.OnCluster(t, doozertest.Options{Configure: slow}, func(t *testing.T, n *clitest.Node) {
		s := scene{t, n}
		first := newUserFiles(r)
		s.writeFiles(first)
		files := first.changed(r) // a volatile file would lose its second version
		rev := s.writeFiles(files)
		q, err := queue.Open(s.DB, "jobs")
		s.must(err)
		_, err = q.Put(t.Context(), nil)
		s.must(err)

		s.sweepForADay()
		s.checkFiles("a day of sweeps", files)

		dump := s.run("dump '/**'")
		if got := strings.Count(dump, "\n") + 1; got != len(files) {
			t.Errorf("dump has %d files, want the user's %d", got, len(files))
		}
		s.writeFiles(files.changed(r))
		clitest.Step{Line: "load --overwrite -", Stdin: dump}.On(t, n)
		s.checkFiles("dump and load", files)

		s.writeFiles(files.changed(r))
		s.run("revert '/**' --to %d", rev)
		s.checkFiles("revert", files)

		s.restore(s.backup())
		s.checkFiles("restore", files)
		s.awaitFiles("/queue/jobs/buried/*", 1)
	})
}
