package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/barrier"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/restore"
	"github.com/doozer-store/doozer/store"
)

// scene is a node in simulated time, for one row of a test. Verbs that run commands can't
// run in simulated time, so their rows call the recipe behind them.
type scene struct {
	*testing.T
	*clitest.Node
}

// sceneRow is a test of some verbs, whose names are separated by commas.
type sceneRow struct {
	verbs, what string
	keys        bool
	play        func(s scene)
}

// playAll plays the rows, and checks that each verb has a row or is exempt.
func playAll(t *testing.T, rows []sceneRow, exempt map[string]string) {
	var tested []string
	for _, r := range rows {
		tested = append(tested, strings.Split(r.verbs, ", ")...)
		t.Run(r.verbs+": "+r.what, func(t *testing.T) {
			t.Parallel()
			program.OnCluster(t, doozertest.Options{Keys: r.keys}, func(t *testing.T, n *clitest.Node) {
				n.Addr = n.Cluster.URI()
				r.play(scene{t, n})
			})
		})
	}
	checkCovered(t, verbsWhere(func(*cobra.Command) bool { return true }), tested, exempt)
}

func (s scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// run runs a command line that must succeed, and returns its output.
func (s scene) run(format string, args ...any) string {
	s.Helper()
	line := fmt.Sprintf(format, args...)
	inv := s.Do("", clitest.Words(s.T, line)...)
	if inv.Status != cli.StatusDone {
		s.Fatalf("%.80s: status %d: %s", line, inv.Status, &inv.Stderr)
	}
	return strings.TrimSpace(inv.Stdout.String())
}

// session opens a session that ends with the test.
func (s scene) session(db *client.Client, opts ...session.Option) *session.Session {
	s.Helper()
	ss, err := session.Open(s.Context(), db, append(opts, session.Anonymous())...)
	s.must(err)
	s.Cleanup(func() { ss.Close() })
	return ss
}

// start calls f in the background. The function that it returns waits until f has succeeded.
func (s scene) start(f func(context.Context) error) (wait func()) {
	ctx, cancel := context.WithTimeout(s.Context(), 10*time.Minute)
	var err error
	done := make(chan struct{})
	go func() { defer close(done); err = f(ctx) }()
	s.Cleanup(func() { cancel(); <-done })
	return func() {
		s.Helper()
		<-done
		s.must(err)
	}
}

// awaitFiles waits until n files match glob.
func (s scene) awaitFiles(glob string, n int) {
	s.Helper()
	s.eventually(fmt.Sprint(n, " files match ", glob), func() bool {
		found := 0
		for _, err := range s.DB.Walk(s.Context(), glob) {
			s.must(err)
			found++
		}
		return found == n
	})
}

// eventually is poll.Until with fewer attempts, for conditions that cost requests.
func (s scene) eventually(what string, ok func() bool) {
	s.Helper()
	poll.Until(s.T, what, func() bool { time.Sleep(250 * time.Millisecond); return ok() })
}

// backup makes a backup, and returns its file.
func (s scene) backup() string {
	s.Helper()
	file := filepath.Join(s.TempDir(), "backup")
	s.run("backup %s", file)
	_, err := restore.Verify(file, "")
	s.must(err)
	return file
}

// restore stops the node, and starts it from a backup a second later.
func (s scene) restore(file string) {
	s.Helper()
	n := s.Cluster.Nodes()[0]
	n.Stop()
	time.Sleep(time.Second)
	s.must(os.RemoveAll(n.Dir()))
	_, err := restore.FromBackup(s.Context(), restore.Options{From: file, DataDir: n.Dir()})
	s.must(err)
	n.Restart()
	n.WaitReady()
}

// limit gives dir a limit that it has already exceeded. It then accepts no further byte,
// whatever is deleted.
func (s scene) limit(dir string) {
	s.Helper()
	ballast := large
	if dir == "/" { // use up the reserve for locks too
		ballast = strings.Repeat("x", 300<<10)
	}
	s.Write(s.T, strings.TrimSuffix(dir, "/")+"/ballast", ballast)
	s.Write(s.T, store.LimitsFile, dir+" 1KiB")
}

// large is a value that counts with its exact size.
var large = strings.Repeat("x", 2000)

// TestFullStore checks that a size limit stops neither what makes room nor work that
// already runs.
func TestFullStore(t *testing.T) {
	need.Slow(t)
	playAll(t, []sceneRow{
		{verbs: "del, set, touch, txn, mv, cp, undo, revert, load, apply", what: "files shrink", play: shrinkFiles},
		{verbs: "load, revert", what: "early files need the room of later ones", play: func(s scene) {
			load := func(a, z string) {
				dump := fmt.Sprintf(`{"path":"/d/z","value":%q}`, z)
				for i := range store.MaxOps {
					dump = fmt.Sprintf(`{"path":"/d/a%d","value":%q}`, i, a) + dump
				}
				clitest.Step{Line: "load - --overwrite", Stdin: dump}.On(s.T, s.Node)
			}
			load(large, "")
			rev := s.run("rev")
			load("", strings.Repeat(large, 100))
			s.Write(s.T, store.LimitsFile, "/d 330KiB")
			s.run("revert '/d/**' --to %s", rev)
			load("", strings.Repeat(large, 100))
			load(large, "")
		}},
		{verbs: "backup, queue kick, queue delete", what: "a restored queue", play: func(s scene) {
			id := s.run("queue put mail %s", large)
			s.run("queue put mail %s", large)
			s.run("sequence order")
			s.limit("/")
			s.restore(s.backup())
			s.run("queue delete mail %s", id)
			s.run("queue kick mail")
			emptyQueue(s, s.session(s.DB, session.EvenIfFull()))
		}},
		{verbs: "queue work", what: "a finished job's body is freed", play: forgetBodies},
		{verbs: "queue work", what: "full directory", play: func(s scene) { failJobs(s, "/queue/mail") }},
		{verbs: "queue work", what: "full store", play: func(s scene) { failJobs(s, "/") }},
		{verbs: "queue work", what: "the session expires", play: func(s scene) {
			worker := s.session(s.DB)
			for range 40 { // enough for workers to skip their queue
				s.run("queue put mail %s", large)
			}
			s.limit("/")
			s.run("del %s", session.PathOf(worker.ID()))
			<-(*liveness.Session)(worker).Full().Done()
			emptyQueue(s, worker)
			s.run("del %s", store.LimitsFile)
			s.awaitFiles("/lock/queue/mail/keeper/e/*", 1)
		}},
		{verbs: "sequence", what: "more digits", play: func(s scene) {
			s.run("sequence order")
			s.limit("/")
			s.run("sequence order --count 100")
		}},
		{verbs: "ring", what: "a node is removed", play: func(s scene) {
			s.run("ring r new")
			for i := range 30 {
				s.run("ring r add node%d host%d.example.com:11211", i, i)
			}
			s.limit("/")
			s.run("ring r rm node7")
		}},
		{verbs: "flag set, flag rm", what: "a program with many flags reports", play: func(s scene) {
			s.run("flag set on 0")
			f, err := flags.Open(s.Context(), s.DB, "web", flags.Config{})
			s.must(err)
			defer f.Close()
			for i := range 100 {
				f.Int(fmt.Sprint("workers-", i), 0)
			}
			f.Int("on", 0)
			s.eventually("the program has reported", func() bool { used, _ := flags.Used(s.Context(), s.DB, "web", "on"); return used })
			s.run("flag set on 1 --wait web")
			s.limit("/")
			for range 45 { // the rev in the report gets another digit
				s.run("flag set on 2 --wait web")
			}
			s.run("flag rm on")
		}},
		{verbs: "lock, run, registry join", what: "heartbeats, and the next holder", play: func(s scene) {
			who := session.Who(large)
			first, err := lock.Acquire(s.Context(), s.session(s.DB, who), "x")
			s.must(err)
			next := s.session(s.DB, who)
			acquired := s.start(func(ctx context.Context) error { _, err := lock.Acquire(ctx, next, "x"); return err })
			s.awaitFiles("/lock/x/e/*", 2)
			s.limit("/")
			synctest.Sleep(2 * time.Minute) // the number of the heartbeat gets another digit
			s.must(first.Check(s.Context()))
			s.must(first.Release(s.Context()))
			acquired()
		}},
		{verbs: "elect", what: "the next leader", play: func(s scene) {
			first, err := election.Campaign(s.Context(), s.session(s.DB), "x", "a")
			s.must(err)
			next := s.session(s.DB)
			led := s.start(func(ctx context.Context) error {
				l, err := election.Campaign(ctx, next, "x", "b")
				if err != nil {
					return err
				}
				return l.Resign(ctx)
			})
			s.awaitFiles("/lock/x/e/*", 2)
			s.limit("/")
			s.must(first.Resign(s.Context()))
			led()
		}},
		{verbs: "elect", what: "the next leader over HTTP", play: electOverHTTP},
		{verbs: "once", what: "the output grows", play: func(s scene) {
			ss := s.session(s.DB)
			runs := 0
			every, err := once.Period(time.Hour)
			s.must(err)
			s.start(func(ctx context.Context) error {
				return once.Run(ctx, ss, "x", once.Job{Schedule: every, Run: func(_ context.Context, a *once.Attempt) error {
					runs++
					a.Output = large[:500*runs]
					return errors.New(large)
				}})
			})
			s.awaitFiles("/once/x", 1)
			s.limit("/")
			for range 2 {
				if status, err := once.Now(s.Context(), s.DB, "x"); err != nil || status.Error == "" {
					s.Fatalf("%+v, %v", status, err)
				}
			}
		}},
		{verbs: "barrier", what: "it opens", play: func(s scene) {
			a, b := s.session(s.DB), s.session(s.DB)
			s.Write(s.T, store.LimitsFile, fmt.Sprint("/barrier ", 2048+store.DirSize("/barrier/x"), "B")) // room for two files
			passed := s.start(func(ctx context.Context) error { return barrier.Wait(ctx, a, "x", 2) })
			s.must(barrier.Wait(s.Context(), b, "x", 2))
			passed()
		}},
		{verbs: "access add, access rm, cluster size, check", what: "/ctl has no limit", keys: true, play: func(s scene) {
			s.limit("/")
			s.run("access add web --read /a --token")
			s.run("access rm web")
			s.run("cluster size 3")
			s.run("check")
		}},
	}, map[string]string{
		"it writes nothing":               readingVerbs + ", archive, dump, locks, render, status, wait, watch, access ls, registry ls",
		"its own tests have a full store": "exec",
		"it adds a file":                  "add, queue put",
		"it writes as set does":           "edit",
		"it writes only below /ctl":       "access apply, cluster cancel, cluster level, cluster remove, cluster swap, forget",
		"it does not use this cluster":    localVerbs,
		"it needs Redis":                  redisVerbs,
	})
}

// Verbs that tests of several classes exempt.
const (
	readingVerbs = "access can, access show, cluster, cluster ready, diff, find, flag get, flag ls, get, log, ls, problems, queue ls, queue peek, queue stats, rev, rollout, stat, whoami"
	localVerbs   = "completion, firedrill, key, redis demo, version"
	redisVerbs   = "redis agent, redis conf, redis history, redis init, redis pause, redis promote, redis remove, redis resume, redis status, redis switch"
)

func shrinkFiles(s scene) {
	rev := s.Write(s.T, "/d/a", "small")
	for name := range strings.FieldsSeq("a b c d e f g") {
		s.Write(s.T, "/d/"+name, large)
	}
	s.Write(s.T, "/small", "")
	created := s.Write(s.T, "/d/h", large)
	s.limit("/d")
	s.run("undo %d", created)
	s.run("touch /d/b")
	s.run("set /d/b small")
	s.run("cp /small /d/c")
	s.run("mv /d/d /d/D")
	s.run("mv /d/e /e")
	s.run("del /d/f")
	clitest.Step{Line: "load - --overwrite", Stdin: `{"path":"/d/g","value":""}`}.On(s.T, s.Node)
	clitest.Step{Line: "txn", Stdin: "del /d/D\nset /d/new small\n"}.On(s.T, s.Node)
	local := s.TempDir()
	saveAs(s.T, local+"/a", "")
	clitest.Step{Line: "apply --yes --exclude ballast " + local + " /d", Stderr: ".*changed.*"}.On(s.T, s.Node)
	s.run("revert '/d/**' --to %d", rev)
}

// failJobs takes a job through all states while dir is full.
func failJobs(s scene, dir string) {
	q, err := queue.Open(s.DB, "mail")
	s.must(err)
	s.run("queue put mail %s --delay 1s --ttr 2s", large)
	s.limit(dir)
	worker := s.session(s.DB, session.EvenIfFull())
	ctx := s.Context()
	for _, end := range []func(*queue.Job) error{
		func(j *queue.Job) error { return j.Fail(ctx, time.Second, large) },
		func(j *queue.Job) error { return errors.Join(j.Touch(ctx), j.Release(ctx, time.Second)) },
		func(j *queue.Job) error { <-j.Context().Done(); return nil },
		func(j *queue.Job) error { return errors.Join(j.Bury(ctx), q.KickJob(ctx, j.ID)) },
		func(j *queue.Job) error { return j.Done(ctx) },
	} {
		s.start(func(ctx context.Context) error {
			job, err := q.BuryAfter(100, time.Second).Reserve(ctx, worker)
			if err != nil {
				return err
			}
			if string(job.Body) != large || job.Tries == 2 && job.Reason == "" {
				return fmt.Errorf("the job has %d bytes and the reason %q", len(job.Body), job.Reason)
			}
			return end(job)
		})()
	}
}

func forgetBodies(s scene) {
	q, err := queue.Open(s.DB, "mail")
	s.must(err)
	worker := s.session(s.DB)
	var jobs []weak.Pointer[queue.Job]
	s.run("queue put mail x --ttr 1s")
	for _, late := range []bool{true, false} {
		job, err := q.Reserve(s.Context(), worker)
		s.must(err)
		jobs = append(jobs, weak.Make(job))
		if !late {
			s.must(job.Done(s.Context()))
		}
		<-job.Context().Done()
	}
	s.eventually("the jobs are freed", func() bool {
		time.Sleep(10 * time.Second)
		runtime.GC()
		return jobs[0].Value() == nil && jobs[1].Value() == nil
	})
}

// emptyQueue does all jobs of the queue mail.
func emptyQueue(s scene, worker *session.Session) {
	q, err := queue.Open(s.DB, "mail")
	s.must(err)
	s.start(func(ctx context.Context) error {
		return q.Work(ctx, worker, 0, func(context.Context, *queue.Job) error { return nil })
	})
	s.awaitFiles("/queue/mail/*/*", 0)
}

func electOverHTTP(s scene) {
	web := s.Cluster.HTTPClient()
	send := func(method, route, body string) (r struct {
		Session string
		Held    bool
	}) {
		s.Helper()
		req, err := http.NewRequest(method, s.Cluster.Nodes()[0].URL()+route, strings.NewReader(body))
		s.must(err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := web.Do(req)
		s.must(err)
		defer resp.Body.Close()
		if err := json.NewDecoder(resp.Body).Decode(&r); err != nil || resp.StatusCode >= 300 {
			s.Fatalf("%s %s: %s, %v", method, route, resp.Status, err)
		}
		return r
	}
	first, err := election.Campaign(s.Context(), s.session(s.DB), "x", "a")
	s.must(err)
	id := send("POST", "/v1/sessions", "{}").Session
	for i := range 20 { // they make the session's file large
		send("PUT", fmt.Sprint("/v1/services/web", i), fmt.Sprintf(`{"session":%q,"addr":"h:1"}`, id))
	}
	campaign := fmt.Sprintf(`{"session":%q,"mode":"election","value":"b","wait_ms":0}`, id)
	send("PUT", "/v1/locks/x", campaign)
	s.limit("/")
	s.must(first.Resign(s.Context()))
	for range 100 { // the number of the heartbeat gets another digit
		if !send("PUT", "/v1/locks/x", campaign).Held {
			s.Fatal("the next candidate does not lead")
		}
	}
}
