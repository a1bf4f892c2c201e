package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/barrier"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// TestNothingStale checks that no verb shows, waits for or repeats what a restore or the
// death of a program has made obsolete.
func TestNothingStale(t *testing.T) {
	need.Slow(t)
	playAll(t, []sceneRow{
		{verbs: "sequence, queue put, set, rev, ring, lock, elect, run, once", what: "nothing is issued twice", play: issueAcrossRestores},
		{verbs: "load", what: "the copy is restored", play: restoreCopy},
		{verbs: "dump, watch, render, registry ls, registry join, archive", what: "the source is restored", play: followRestore},
		{verbs: "queue work, queue kick", what: "a job that may be done", play: func(s scene) {
			s.run("queue put mail x")
			s.restore(s.backup())
			s.awaitFiles("/queue/mail/buried/*", 1)
			s.run("queue kick mail")
			emptyQueue(s, s.session(s.DB))
		}},
		{verbs: "queue work", what: "its worker dies", play: func(s scene) {
			s.run("queue put mail x")
			q, err := queue.Open(s.DB, "mail")
			s.must(err)
			s.die(func(ss *session.Session) error {
				q, _ := queue.Open(ss.Store(), "mail")
				_, err := q.Reserve(s.Context(), ss)
				return err
			})
			worker := s.session(s.DB)
			s.start(func(ctx context.Context) error { _, err := q.Reserve(ctx, worker); return err })()
		}},
		{verbs: "once", what: "its only program dies", play: func(s scene) {
			s.die(func(ss *session.Session) error {
				running := make(chan struct{})
				s.start(func(ctx context.Context) error {
					return once.Every(ctx, ss, "x", time.Hour, func(ctx context.Context, _ *once.Turn) error {
						close(running)
						<-ctx.Done()
						return ctx.Err()
					})
				})
				<-running
				return nil
			})
			synctest.Sleep(2 * session.DefaultTTL)
			clitest.Step{Line: "once --list", Stdout: `.*x +interrupted.*`}.On(s.T, s.Node)
			if _, err := once.Now(s.Context(), s.DB, "x"); !errors.Is(err, once.ErrNoProgram) {
				s.Errorf("Now returned %v", err)
			}
		}},
		{verbs: "barrier", what: "another count", play: func(s scene) {
			s.die(func(ss *session.Session) error {
				s.start(func(ctx context.Context) error { return barrier.Wait(ctx, ss, "x", 3) })
				s.awaitFiles("/barrier/x/*", 1)
				clitest.Step{Line: "barrier --count 2 x", Status: cli.StatusUsage}.On(s.T, s.Node) // it is still alive
				return nil
			})
			other := s.Start(s.T, "barrier", "--count", "2", "x")
			s.run("barrier --count 2 x")
			if status := <-other.Status; status != cli.StatusDone {
				s.Errorf("status %d: %s", status, other.Stderr)
			}
		}},
		{verbs: "lock, elect, locks", what: "another mode", play: func(s scene) {
			s.die(func(ss *session.Session) error { _, err := election.Campaign(s.Context(), ss, "x", ""); return err })
			synctest.Sleep(2 * session.DefaultTTL)
			clitest.Step{Line: "locks", Stdout: `.*dead.*`}.On(s.T, s.Node)
			_, err := lock.Acquire(s.Context(), s.session(s.DB), "x")
			s.must(err)
		}},
		{verbs: "render, registry ls, registry join", what: "an instance returns", play: func(s scene) {
			s.die(func(ss *session.Session) error { return s.join(ss, "old") })
			s.must(s.join(s.session(s.DB), "new"))
			rendered := s.render(`{{range service "web"}}{{.Addr}} {{.Meta.v}};{{end}}`)
			s.eventually("the file is rendered", func() bool { return rendered() != "" })
			if got := rendered(); got != "h:1 new;" {
				s.Errorf("rendered %q", got)
			}
			s.Start(s.T, "registry", "ls", "--watch", "web").Expect(s.T, "h:1\n")
			s.awaitFiles("/service/web/*", 2)
		}},
		{verbs: "status, access add, access ls", what: "a token expires", keys: true, play: expireToken},
	}, map[string]string{
		"it reads the current state once": readingVerbs + ", backup, check",
		"it changes the current state once": "add, apply, cp, del, edit, forget, mv, revert, touch, txn, undo, queue delete, " +
			"access apply, access rm, cluster cancel, cluster level, cluster remove, cluster size, cluster swap",
		"its own tests have a holder that dies":     "exec",
		"it waits as render does":                   "wait",
		"the tests of package flags have dead ones": "flag set, flag rm",
		"it does not use this cluster":              localVerbs,
		"it needs Redis":                            redisVerbs,
	})
}

// die calls f with a session whose program then dies.
func (s scene) die(f func(*session.Session) error) {
	s.Helper()
	db := s.Cluster.Client()
	s.must(f(s.session(db)))
	s.must(db.Close())
}

func (s scene) join(ss *session.Session, version string) error {
	m, err := registry.Join(s.Context(), ss, "web", registry.Instance{Addr: "h:1", Meta: map[string]string{"v": version}})
	if err == nil {
		s.Cleanup(func() { _ = m.Leave(s.Context()) })
	}
	return err
}

// render starts the verb, and returns a function that reads its file.
func (s scene) render(template string) (read func() string) {
	file := filepath.Join(s.TempDir(), "file")
	s.must(os.WriteFile(file+".tmpl", []byte(template), 0o600))
	s.Start(s.T, "render", file+".tmpl", file)
	return func() string {
		text, _ := os.ReadFile(file)
		return string(text)
	}
}

// issueAcrossRestores restores the same backup repeatedly, and then a later one. Tokens
// stand for all verbs that hold a lock.
func issueAcrossRestores(s scene) {
	s.Write(s.T, "/sequence/ahead", "5000000000000000")
	issued := map[string]bool{}
	issue := func() {
		ss := s.session(s.Cluster.Client())
		defer ss.Close()
		lk, err := lock.Acquire(s.Context(), ss, fmt.Sprint("x", len(issued)))
		s.must(err)
		defer lk.Release(s.Context())
		for kind, values := range map[string]string{
			"old": s.run("sequence old -n 5"), "ahead": s.run("sequence ahead -n 5"), "new": s.run("sequence new -n 5"),
			"job": s.run("queue put mail x"), "rev": s.run("set /a x"), "token": fmt.Sprint(lk.Token()),
			"epoch of a ring": s.run("ring r add n%d h:%[1]d", len(issued)+1),
		} {
			for v := range strings.FieldsSeq(values) {
				if issued[kind+" "+v] {
					s.Errorf("%s %s is issued again", kind, v)
				}
				issued[kind+" "+v] = true
			}
		}
	}
	s.run("sequence old")
	s.run("ring r new")
	first := s.backup()
	issue()
	for _, later := range []bool{false, false, true} {
		file := first
		if later {
			file = s.backup()
			issue()
		}
		s.restore(file)
		issue()
	}
}

// restoreCopy plays the part of dump --follow.
func restoreCopy(s scene) {
	in, dump := io.Pipe()
	defer dump.Close()
	stderr := &output.Buffer{}
	s.start(func(ctx context.Context) error {
		return fmt.Errorf("status %d", s.Node.Run(ctx, []string{"-a", s.Addr, "load", "-"}, nil, in, io.Discard, stderr))
	})
	has := func(want string) {
		s.Helper()
		s.eventually("the copy has "+want, func() bool { return s.run("dump --plain '/app/**'") == want })
	}
	const old, retired, now = `{"path":"/app/db","value":"old"}`, `{"path":"/app/retired","value":""}`, `{"path":"/app/db","value":"new"}`
	fmt.Fprintln(dump, `{"follow":"/app/**","cluster":"aa","epoch":1}`, old, retired, `{"complete":1}`)
	has(old + "\n" + retired)
	file := s.backup()
	fmt.Fprintln(dump, now, `{"path":"/app/retired","deleted":true} {"complete":2}`)
	has(now)
	for range 3 { // with the same epoch
		s.restore(file)
		has(now)
	}
}

func followRestore(s scene) {
	s.Write(s.T, "/app/a", "old")
	file := s.backup()
	dir := s.TempDir()
	s.Write(s.T, "/app/a", "lost")
	s.must(s.join(s.session(s.DB), ""))
	rendered := s.render(`{{get "/app/a"}}{{range service "web"}} {{.Addr}}{{end}}`)
	s.Start(s.T, "archive", dir)
	outputs := map[string]*output.Buffer{}
	for _, line := range []string{
		"dump --follow /app/**", "dump --follow /app", "watch --snapshot /app/**", "watch --snapshot /app", "watch --snapshot /app/a",
		"registry ls --watch web",
	} {
		out := &output.Buffer{}
		outputs[line] = out
		s.start(func(ctx context.Context) error {
			s.Node.Run(ctx, append([]string{"-a", s.Addr}, strings.Fields(line)...), nil, strings.NewReader(""), out, io.Discard)
			return nil
		})
	}
	plain := s.Start(s.T, "watch", "/app")
	s.eventually("render has begun", func() bool { return rendered() == "lost h:1" })
	s.restore(file)
	if status := <-plain.Status; status != cli.StatusError || !strings.HasSuffix(plain.Stderr.String(), " --snapshot\n") {
		s.Errorf("a watch without a snapshot: status %d, %s", status, plain.Stderr)
	}
	s.eventually("render follows", func() bool { return rendered() == "old h:1" })
	for line, out := range outputs {
		s.eventually(line+" follows", func() bool {
			return strings.Contains(out.String(), "old") || strings.HasSuffix(out.String(), "\nh:1\n")
		})
	}
	rev := s.Write(s.T, "/app/b", "")
	s.eventually("dump completes the next step", func() bool {
		return strings.Contains(outputs["dump --follow /app"].String(), fmt.Sprintf(`Z"}`+"\n"+`{"complete":%d`, rev))
	})
	s.eventually("the archive follows", func() bool {
		return slices.Contains(strings.Fields(s.run("archive %s --list", dir)), strconv.FormatInt(rev, 10)+",")
	})
}

func expireToken(s scene) {
	warns := func(when string, want bool) {
		s.Helper()
		listed := s.Do("", "access", "ls").Stderr.String()
		if status := s.run("status"); strings.Contains(status, "token of web") != want || strings.Contains(listed, "token of web") != want {
			s.Errorf("%s: status shows %q, and access ls %q", when, status, listed)
		}
	}
	s.run("access add web --read /a --token --for 1m")
	warns("at first", false)
	synctest.Sleep(50 * time.Second)
	warns("near the end", true)
	s.run("access add web --read /b")
	warns("after a change", true)
	s.restore(s.backup())
	warns("after a restore", true)
	synctest.Sleep(10 * time.Second)
	warns("after the end", true)
	s.run("access add web --token --for 90d")
	warns("with a successor", false)
}
