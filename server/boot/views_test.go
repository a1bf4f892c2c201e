package boot_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/boot"
)

// The tests in this file check /v1/view and doozer_problems in simulated time.

// slowReads counts and delays a node's reads of views and problems.
func slowReads(o doozertest.Options, delay time.Duration, reads *atomic.Int32) doozertest.Options {
	return wrapReads(o, func(st inspect.Store) inspect.Store {
		reads.Add(1)
		time.Sleep(delay)
		return st
	})
}

func wrapReads(o doozertest.Options, wrap func(inspect.Store) inspect.Store) doozertest.Options {
	o.Configure = func(c *boot.Config) { c.WrapViewStore(wrap) }
	return o
}

// site is a simulated cluster, whose first node gets the requests.
type site struct {
	*doozertest.Cluster
	t  *testing.T
	db *client.Client
}

func onSite(t *testing.T, o doozertest.Options, f func(s site)) {
	configure := o.Configure
	o.Configure = func(c *boot.Config) {
		c.NoSweep = true
		if configure != nil {
			configure(c)
		}
	}
	doozertest.Run(t, o, func(t *testing.T, c *doozertest.Cluster) { f(site{c, t, c.Client()}) })
}

func (s site) set(path, value string) {
	s.t.Helper()
	if _, err := s.db.Set(s.t.Context(), path, []byte(value)); err != nil {
		s.t.Fatal(err)
	}
}

// allow sets the rule of an identity, whose token is its name.
func (s site) allow(name, rule string) {
	s.set("/ctl/access/"+name, rule+"\ntoken "+access.HashToken(name)+"\n")
}

func (s site) get(token, path string) (status int, body string) {
	req, _ := http.NewRequestWithContext(s.t.Context(), "GET", s.Nodes()[0].URL()+path, nil)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := s.HTTPClient().Do(req)
	if err != nil {
		s.t.Error(err)
		return 0, ""
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(text)
}

// breakEverything writes a problem of each kind, and a row of each view, with the team in all names and texts.
func (s site) breakEverything(team string) {
	id := strings.Repeat(fmt.Sprintf("%02x", team[0]), 16)
	report := `{"exec":{"dirs":[{"path":"/app/TEAM","files":1}],"seen":9999,"state":"failed","reason":"TEAM"}}`
	for path, value := range map[string]string{
		"/session/ID":            `{"v":1,"ttl_ms":3600000,"note":` + report + `}`,
		"/app/TEAM/PORT":         "1",
		"/session/KEPT":          `{"v":1,"ttl_ms":0}`,
		"/lock/TEAM/db/e/KEPT-1": `{"v":1,"why":"TEAM"}`,
		"/lock/TEAM/db/e/KEPT-2": `{"v":1,"why":"TEAM"}`,
		"/lock/TEAM/web/conf":    `{"v":1,"mode":"run","limit":1}`,
		"/lock/TEAM/web/val/1":   `{"v":1,"state":"running","entry":"/lock/TEAM/web/e/KEPT-3","host":"TEAM"}`,
		"/redis/TEAM/conf":       `{"v":1,"nodes":1,"ttl_ms":10000}`,
		"/service/TEAM/a":        `{"v":1,"addr":"TEAM:1"}`,
		"/once/TEAM":             `{"v":1,"due":"2000-01-01T00:00:00Z","error":"TEAM"}`,
		"/queue/TEAM/buried/1":   `{"v":1,"reason":"TEAM"}` + "\n",
		"/flag/TEAM":             "1",
		"/flag-seen/TEAM/ID-1":   `{"v":1,"rev":9999,"flags":["TEAM"],"bad":{"TEAM":"TEAM"}}`,
		"/ring/TEAM":             "{",
	} {
		r := strings.NewReplacer("TEAM", team, "ID", id, "KEPT", strings.Repeat("0", 32))
		s.set(r.Replace(path), r.Replace(value))
	}
}

var allViews = []string{"overview", "locks", "redis", "services", "jobs", "flags", "rings", "rollout&path=/app"}

// A view has nothing that its caller may not read, although an admin has just got it.
func TestRightsOfViews(t *testing.T) {
	onSite(t, doozertest.Options{Keys: true}, func(s site) {
		s.breakEverything("ours")
		s.breakEverything("payroll")
		s.allow("boss", "admin")
		s.allow("most", "read /**\nexcept /*/payroll")
		s.allow("team", "read /session/*\nread /app/ours/**\nread /lock/ours/**\nread /redis/ours/**\nread /service/ours/**\nread /queue/ours/**")
		s.allow("gone", "read /**")
		for _, view := range allViews {
			path := "/v1/view?name=" + view
			coversBoth := strings.HasPrefix(view, "rollout") // so it needs the rights to both
			for _, token := range []string{"boss", "gone", "most"} {
				want := [2]bool{token != "most" || !coversBoth, token != "most"}
				status, body := s.get(token, path)
				body = strings.ReplaceAll(body, "exception /*/payroll", "") // its own rule
				if got := [2]bool{strings.Contains(body, "ours"), strings.Contains(body, "payroll")}; status != http.StatusOK || got != want {
					s.t.Errorf("%s for %s: %d %s", view, token, status, body)
				}
			}
			_, body := s.get("team", path)
			seesOwn := view != "flags" && view != "rings" && !coversBoth
			if strings.Contains(body, "payroll") || seesOwn && !strings.Contains(body, "ours") || !strings.Contains(body, `"denied":true`) {
				s.t.Errorf("%s for the team: %s", view, body)
			}
		}
		if _, body := s.get("team", "/v1/view?name=rollout&path=/app/ours/PORT"); !strings.Contains(body, `"state":"failed"`) {
			s.t.Errorf("the team's own rollout: %s", body)
		}
		if _, body := s.get("team", "/v1/view?name=rollout&path=/app/payroll"); strings.Contains(body, "failed") {
			s.t.Errorf("another team's rollout: %s", body)
		}

		if _, err := s.db.Del(s.t.Context(), "/ctl/access/gone"); err != nil {
			s.t.Fatal(err)
		}
		for _, view := range allViews {
			s.get("boss", "/v1/view?name="+view)
			for _, token := range []string{"gone", ""} {
				if status, body := s.get(token, "/v1/view?name="+view); status != http.StatusForbidden || strings.Contains(body, "ours") {
					s.t.Errorf("%s for %q: %d %s", view, token, status, body)
				}
			}
		}
	})
}

// An exception for /ctl hides none of the files of programs.
func TestViewWithoutCtl(t *testing.T) {
	onSite(t, doozertest.Options{Keys: true}, func(s site) {
		s.breakEverything("ours")
		s.allow("ann", "read /**\nexcept /ctl/**")
		if status, body := s.get("ann", "/v1/view?name=locks"); status != http.StatusOK || !strings.Contains(body, "ours") {
			s.t.Errorf("%d %s", status, body)
		}
	})
}

// The deletion of a variable leaves no file, so the node finds it in the history.
func TestViewOfADeletedVariable(t *testing.T) {
	onSite(t, doozertest.Options{}, func(s site) {
		s.set("/app/A", "")
		s.set("/app/B", "")
		rev, err := s.db.Rev(s.t.Context())
		if err != nil {
			s.t.Fatal(err)
		}
		report := fmt.Sprintf(`{"dirs":[{"path":"/app","files":2}],"seen":%d,"state":"current"}`, rev)
		s.set("/session/"+strings.Repeat("a", 32), `{"v":1,"ttl_ms":120000,"note":{"exec":`+report+`}}`)
		if _, err := s.db.Del(s.t.Context(), "/app/A"); err != nil {
			s.t.Fatal(err)
		}
		if _, body := s.get("", "/v1/view?name=rollout&path=/app/A"); !strings.Contains(body, `"state":"waiting"`) {
			s.t.Error(body)
		}
	})
}

func TestBadViews(t *testing.T) {
	onSite(t, doozertest.Options{}, func(s site) {
		for query, want := range map[string]string{
			"":                     "no view",
			"name=none":            "no view",
			"name=locks&rev=x":     "rev=x",
			"name=locks&rev=99999": "in the future",
		} {
			if status, body := s.get("", "/v1/view?"+query); status != http.StatusBadRequest || !strings.Contains(body, want) {
				s.t.Errorf("%s: %d %s", query, status, body)
			}
		}
		for _, path := range []string{"", "/", "x", "/a/**"} {
			if status, body := s.get("", "/v1/view?name=rollout&path="+path); status != http.StatusOK || !strings.Contains(body, `"view":{}`) {
				s.t.Errorf("the rollout of %q: %d %s", path, status, body)
			}
		}
	})
}

// A node without a majority shows its last state, in which nobody has died.
func TestViewWithoutMajority(t *testing.T) {
	onSite(t, doozertest.Options{Nodes: 3}, func(s site) {
		holder, err := session.Open(s.t.Context(), s.db)
		if err != nil {
			s.t.Fatal(err)
		}
		defer holder.Close()
		if _, err := lock.Acquire(s.t.Context(), holder, "db"); err != nil {
			s.t.Fatal(err)
		}
		s.get("", "/metrics")
		synctest.Sleep(time.Second)
		s.Nodes()[0].Isolate()
		defer s.Heal()
		synctest.Sleep(2 * time.Minute)
		began := time.Now()
		_, body := s.get("", "/v1/view?name=locks")
		var got struct {
			AgeMs int64 `json:"age_ms"`
		}
		if json.Unmarshal([]byte(body), &got) != nil || got.AgeMs < 120_000 || !strings.Contains(body, `"state":"held"`) || time.Since(began) > 0 {
			s.t.Errorf("after %v: %s", time.Since(began), body)
		}
		s.get("", "/metrics")
		synctest.Sleep(time.Second)
		if got := s.problemCounts(); got != "" {
			s.t.Errorf("a node that is cut off counts %s", got)
		}
	})
}

// Fifty pages keep a node busy for a tenth of the time at most. Those with the same rights share its reads.
func TestLoadOfViews(t *testing.T) {
	need.Slow(t)
	const tabs, length = 50, 30 * time.Second
	for _, tt := range []struct {
		name, rule string
		delay      time.Duration
	}{
		{"wide rights", "read /**\nwrite /team/%d/**", 50 * time.Millisecond},
		{"narrow rights", "read /lock/%d/**", 2 * time.Millisecond},
	} {
		var reads atomic.Int32
		onSite(t, slowReads(doozertest.Options{Keys: true}, tt.delay, &reads), func(s site) {
			for i := range tabs {
				s.allow(fmt.Sprint("user", i), fmt.Sprintf(tt.rule, i))
			}
			var pages sync.WaitGroup
			began := time.Now()
			for i := range tabs {
				pages.Go(func() {
					for time.Since(began) < length {
						asked := time.Now()
						status, body := s.get(fmt.Sprint("user", i), "/v1/view?name="+allViews[i%2])
						if took := time.Since(asked); status != http.StatusOK || took > 1300*time.Millisecond {
							s.t.Errorf("%s: after %v: %d %s", tt.name, took, status, body)
						}
						time.Sleep(600 * time.Millisecond)
					}
				})
			}
			pages.Wait()
			if busy := time.Duration(reads.Load()-1) * tt.delay; busy > time.Since(began)/10 {
				s.t.Errorf("%s: busy for %v of %v", tt.name, busy, time.Since(began))
			}
		})
	}
}

var problemsMetric = regexp.MustCompile(`(?m)^doozer_problems\{kind="(\w+)"\} (\d+)$`)

// countsIn returns the values of doozer_problems, as in "flag=0 job=1".
func countsIn(metrics string) string {
	var counts []string
	for _, m := range problemsMetric.FindAllStringSubmatch(metrics, -1) {
		counts = append(counts, m[1]+"="+m[2])
	}
	return strings.Join(counts, " ")
}

func (s site) problemCounts() string {
	_, metrics := s.get("", "/metrics")
	if strings.Contains(metrics, "payroll") {
		s.t.Error("the metrics have a name")
	}
	return countsIn(metrics)
}

// The problems are counted only after a scrape, at most every 15 s, and no scrape waits for that.
func TestProblemsMetric(t *testing.T) {
	var reads atomic.Int32
	onSite(t, slowReads(doozertest.Options{}, time.Second/2, &reads), func(s site) {
		synctest.Sleep(time.Minute)
		if n := reads.Load(); n != 0 {
			s.t.Errorf("%d counts without a scrape", n)
		}
		scrapeFor := func(seconds int) (last string) {
			for range seconds {
				began := time.Now()
				last = s.problemCounts()
				if took := time.Since(began); took > 0 {
					s.t.Errorf("a scrape took %v", took)
				}
				synctest.Sleep(time.Second)
			}
			return last
		}
		if got, want := scrapeFor(44), "flag=0 job=0 lock=0 queue=0 redis=0 ring=0 rollout=0 run=0"; got != want || reads.Load() != 3 {
			s.t.Errorf("%q after %d counts, want %q after 3", got, reads.Load(), want)
		}
		s.breakEverything("payroll")
		if got, want := scrapeFor(17), "flag=1 job=1 lock=1 queue=1 redis=1 ring=1 rollout=1 run=1"; got != want {
			s.t.Errorf("%q, want %q", got, want)
		}
		synctest.Sleep(time.Hour)
		if got := s.problemCounts(); got != "" {
			s.t.Errorf("a count of an hour ago is reported: %s", got)
		}
		synctest.Sleep(time.Second)
	})
}

// A list that is too long for the node fails alone, and never counts as healthy.
func TestTooManyFiles(t *testing.T) {
	need.Slow(t)
	onSite(t, doozertest.Options{}, func(s site) {
		for i := range 33 {
			s.set(fmt.Sprint("/ring/", i), strings.Repeat(" ", 1<<20-1))
		}
		if _, body := s.get("", "/v1/view?name=overview"); !strings.Contains(body, `{"kind":"ring","reason":"too many files`) {
			s.t.Errorf("the overview: %.500s", body)
		}
		s.problemCounts()
		synctest.Wait()
		if got := s.problemCounts(); !strings.Contains(got, "job=0") || strings.Contains(got, "ring") {
			s.t.Errorf("the metric: %s", got)
		}
	})
}

// More buried jobs than the node reads are still a problem, and hide no other one.
func TestTooManyJobs(t *testing.T) {
	need.Slow(t)
	onSite(t, doozertest.Options{}, func(s site) {
		for i := range 31 { // they use up most of what the node reads
			s.set(fmt.Sprint("/flag/", i), strings.Repeat(" ", 1<<20-1))
		}
		s.set("/ring/bad", "{")
		for i := range 10 {
			var txn client.Txn
			for j := range 500 {
				txn.Do = append(txn.Do, client.SetOp(fmt.Sprintf("/queue/mail/buried/%d-%d", i, j), nil))
			}
			if _, err := s.db.Txn(s.t.Context(), txn); err != nil {
				s.t.Fatal(err)
			}
		}
		if _, body := s.get("", "/v1/view?name=overview"); !strings.Contains(body, `{"kind":"queue","reason":"too many files`) {
			s.t.Errorf("the overview: %.500s", body)
		}
		s.problemCounts()
		synctest.Wait()
		if got, want := s.problemCounts(), "flag=0 job=0 lock=0 queue=1 redis=0 ring=1 rollout=0 run=0"; got != want {
			s.t.Errorf("the metric is %s, want %s", got, want)
		}
	})
}

// A filtered view needs no more reads than the whole one.
func TestCostOfFilter(t *testing.T) {
	need.Slow(t)
	var reads atomic.Int32
	count := func(st inspect.Store) inspect.Store { return recorder{st, func(string) { reads.Add(1) }} }
	onSite(t, wrapReads(doozertest.Options{}, count), func(s site) {
		id := strings.Repeat("0", 32)
		ops := []client.Op{client.SetOp("/session/"+id, []byte(`{"v":1,"ttl_ms":0}`))}
		for i := range 5000 {
			ops = append(ops, client.SetOp(fmt.Sprintf("/lock/tenant-%d/e/%s-1", i, id), []byte(`{"v":1}`)))
		}
		if _, err := s.db.Txn(s.t.Context(), client.Txn{Do: ops}); err != nil {
			s.t.Fatal(err)
		}
		cost := func(query, want string) int32 {
			reads.Store(0)
			_, body := s.get("", "/v1/view?name=locks"+query)
			if !strings.Contains(body, want) {
				s.t.Errorf("%q lacks %s: %.300s", query, want, body)
			}
			s.t.Logf("%q: %d reads, %d bytes", query, reads.Load(), len(body))
			return reads.Load()
		}
		whole := cost("", `"total":5000,"matched":5000`)
		for query, want := range map[string]string{
			"&filter=TENANT":      `"matched":5000`,
			"&filter=tenant-4":    `"rows":[{"name":"tenant-4",`,
			"&filter=tenant-4999": `"matched":1,`,
			"&filter=none":        `"matched":0`,
			"&page=99":            `"skipped":4800`,
		} {
			if n := cost(query, want); n > whole {
				s.t.Errorf("%q takes %d reads, and the whole view %d", query, n, whole)
			}
		}
	})
}
