package failover

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/viewtest"
)

// jobQueue is an application that adds and runs jobs all the time.
type jobQueue struct {
	name string
	// holds reports whether a server still has a job that has not run.
	holds func(s *server, job string) bool
	// drops is the number of jobs that the worker itself can drop when it is disconnected.
	drops int

	mu    sync.Mutex // guards the fields below
	added []string   // the acknowledged jobs since the last count
	runs  map[string]int
	ranAt []time.Time
	other string // the last line that is not about a job
	// failures are the lines about jobs that could not be added or taken.
	failures []string
}

var jobLine = regexp.MustCompile(`(added|done) (job-\d+)$`)

// record takes a line of the application's output.
func (q *jobQueue) record(line string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch m := jobLine.FindStringSubmatch(line); {
	case strings.HasPrefix(line, "failed:"):
		q.failures = append(q.failures, line)
		q.other = line
	case m == nil:
		q.other = line
	case m[1] == "added":
		q.added = append(q.added, m[2])
	default:
		q.runs[m[2]]++
		q.ranAt = append(q.ranAt, time.Now())
	}
}

// awaitJobs waits until some jobs have been added after the call, and a later one has run.
func (q *jobQueue) awaitJobs(t *testing.T) {
	t.Helper()
	q.mu.Lock()
	skip := len(q.added) + some
	q.mu.Unlock()
	testbed.Eventually(t, settleLimit, q.name+" runs new jobs", func() (bool, string) {
		q.mu.Lock()
		defer q.mu.Unlock()
		later := q.added[min(skip, len(q.added)):]
		return slices.ContainsFunc(later, func(job string) bool { return q.runs[job] > 0 }), q.other
	})
}

// failed returns the failures since the last count.
func (q *jobQueue) failed() []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.failures)
}

// stuckAfter exceeds the minute in which BullMQ recovers a job whose worker has lost it.
const stuckAfter = 90 * time.Second

// jobCount is the fate of some acknowledged jobs. Those that have not run are stuck if the
// master has them, and lost otherwise. pause is the longest time in which no job ran.
type jobCount struct {
	added, lost, stuck, twice int
	pause                     time.Duration
	failures                  []string
}

// count counts the jobs since the last call, and the pause after since.
func (q *jobQueue) count(master *server, since time.Time) (c jobCount) {
	q.mu.Lock()
	jobs := q.added
	failures := q.failures
	q.added, q.failures = nil, nil
	q.mu.Unlock()
	testbed.Poll(stuckAfter, func() (bool, string) {
		q.mu.Lock()
		defer q.mu.Unlock()
		c = jobCount{added: len(jobs), pause: longest(q.ranAt, since), failures: failures}
		for _, job := range jobs {
			switch {
			case q.runs[job] > 1:
				c.twice++
			case q.runs[job] == 1:
			case q.holds(master, job):
				c.stuck++
			default:
				c.lost++
			}
		}
		return c.lost+c.stuck == 0, ""
	})
	return c
}

// bullQueue starts BullMQ with options of ioredis.
func bullQueue(t *testing.T, name, options string) *jobQueue {
	q := &jobQueue{name: name, runs: map[string]int{}}
	q.holds = func(s *server, job string) bool { return s.Do("EXISTS", "bull:"+name+":"+job) == "1" }
	lines := viewtest.Script(t, workersDir, "steady.js", name, options)
	go func() { // ends with the script
		for line := range lines {
			q.record(line)
		}
	}()
	return q
}

// ioredisAddr returns an address as options of ioredis.
func ioredisAddr(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	return fmt.Sprintf("host: %q, port: %s", host, port)
}

// ioredisSentinels returns Sentinel ports as options of ioredis.
func ioredisSentinels(ports []string) string {
	var list []string
	for _, port := range ports {
		list = append(list, "{"+ioredisAddr(port)+"}")
	}
	return fmt.Sprintf("name: %q, sentinels: [%s]", groupName, strings.Join(list, ", "))
}

// celeryQueue starts Celery. settings are statements for tasks.py.
func celeryQueue(t *testing.T, name, broker, settings string) *jobQueue {
	useCelery(t, broker)
	t.Setenv("GROUP", groupName)
	t.Setenv("SETTINGS", settings)
	// Celery pops a job, and then records it with a second write. If that fails, the job is gone.
	q := &jobQueue{name: name, drops: 1, runs: map[string]int{}}
	q.holds = func(s *server, job string) bool {
		return strings.Contains(s.Do("LRANGE", "celery", 0, -1)+s.Do("HVALS", "unacked"), `"`+job+`"`)
	}
	q.start(t, "celery", "--app", "tasks", "worker", "--concurrency", "1")
	q.start(t, "python3", "steady.py")
	return q
}

// rqQueue starts RQ with its defaults. broker is a URL as for Celery.
func rqQueue(t *testing.T, name, broker string) *jobQueue {
	usePythonOf(t, "rq")
	t.Setenv("GROUP", groupName)
	q := &jobQueue{name: name, runs: map[string]int{}}
	q.holds = func(s *server, job string) bool { return s.Do("EXISTS", "rq:job:"+job) == "1" }
	q.start(t, "python3", "steady_rq.py", "work", broker)
	q.start(t, "python3", "steady_rq.py", "add", broker)
	return q
}

// listQueue adds jobs to a list and takes them, with go-redis. It closes c at the end of the test.
func listQueue(t *testing.T, name string, c *redis.Client) *jobQueue {
	q := &jobQueue{name: name, runs: map[string]int{}}
	q.holds = func(s *server, job string) bool {
		_, err := s.Try("LPOS", name, job)
		return err == nil
	}
	var running sync.WaitGroup
	t.Cleanup(func() {
		c.Close()
		running.Wait()
	})
	ctx := t.Context()
	running.Go(func() {
		for n := 0; sleep.For(ctx, 100*time.Millisecond) == nil; n++ {
			job := fmt.Sprint("job-", n)
			if err := c.LPush(ctx, name, job).Err(); err != nil {
				q.record("failed: " + err.Error())
				continue
			}
			q.record("added " + job)
		}
	})
	running.Go(func() { // like a worker, it exits at an error
		for {
			taken, err := c.BRPop(ctx, 0, name).Result()
			if err != nil {
				q.record("failed: " + err.Error())
				return
			}
			q.record("done " + taken[1])
		}
	})
	return q
}

// start runs a program of the application until the end of the test.
func (q *jobQueue) start(t *testing.T, program string, args ...string) {
	cmd := exec.Command(program, args...)
	cmd.Dir = workersDir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
	})
	go func() { // ends with the program
		for lines := bufio.NewScanner(out); lines.Scan(); {
			q.record(lines.Text())
		}
	}()
}

// startHAProxy starts HAProxy with the manual's configuration, and returns its address.
func startHAProxy(t *testing.T, s *agents) string {
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	need.Program(t, "haproxy")
	addr := loopback.Addr(t)
	conf := strings.Replace(advised(t, "HAProxy"), "bind :6379", "bind "+addr, 1)
	for i, n := range s.follow.View().Nodes {
		example := fmt.Sprintf("10.0.0.%d:6379 port 9121", i+1)
		if !strings.Contains(conf, example) {
			t.Fatalf("the manual has no server %q", example)
		}
		conf = strings.Replace(conf, example, n.Addr+" addr "+strings.Replace(n.Web, ":", " port ", 1), 1)
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(conf+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := testbed.StartProcess(file+".log", "haproxy", "-n", "100", "-f", file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	testbed.Eventually(t, testbed.RecoverLimit, "HAProxy has checked both replicas", func() (bool, string) {
		log := testbed.Tail(file+".log", 20)
		return strings.Count(log, "is DOWN") >= 2, log
	})
	return addr
}
