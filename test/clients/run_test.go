package clients_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
)

// patience bounds every wait. Only a hang exceeds it. Sessions last longer by default,
// so a scenario fails if it has to wait for one to expire.
const (
	patience   = time.Minute
	defaultTTL = 10 * time.Minute
)

// runs counts the runs, to give each a separate place in the store.
var runs atomic.Int64

// run is the state of one scenario with one driver. Only the goroutine of t changes it.
type run struct {
	t       *testing.T
	site    *site
	shared  bool // other runs use the site too
	driver  driver
	place   runNamespace
	actors  map[string]*actor
	vars    fields
	tokens  map[string]int // the last token of each mutex
	contest *contest
	// slowness returns the factor for all durations of the scenario.
	slowness func() int64
}

func newRun(t *testing.T, sc *scenario, d driver, shared *site) *run {
	r := &run{
		t: t, site: shared, shared: sc.cluster == nil, driver: d,
		place:  runNamespace(fmt.Sprintf("run%d", runs.Add(1))),
		actors: map[string]*actor{}, vars: fields{}, tokens: map[string]int{},
	}
	if !r.shared {
		r.site = startSite(t, sc.cluster)
	}
	r.slowness = sync.OnceValue(r.measureSlowness)
	return r
}

// measureSlowness returns 1 unless the machine is overloaded. Then a client could not
// even acquire a lock within a short TTL.
func (r *run) measureSlowness() int64 {
	const (
		writes = 3
		usual  = 30 * time.Millisecond // for each write
		limit  = 5                     // beyond it, scenarios would exceed patience
	)
	start := time.Now()
	for range writes {
		if err := r.site.store.Nop(r.t.Context()); err != nil {
			r.t.Error(err)
		}
	}
	return min(1+int64(time.Since(start)/(writes*usual)), limit)
}

func (r *run) steps(steps []step) {
	for _, s := range steps {
		r.t.Log(s.source)
		start := time.Now()
		for range s.times {
			if s.burst > 1 {
				r.burst(s)
			} else {
				r.step(s)
			}
		}
		if took := time.Since(start); s.within > 0 && took > s.within*time.Duration(r.slowness()) {
			r.t.Fatalf("%s\ntook %v", s.source, took)
		}
	}
}

// burst performs the copies of a step. It sends all requests before it waits for the first.
func (r *run) burst(s step) {
	numbered := func(text string, i int) string { return strings.ReplaceAll(text, "@", strconv.Itoa(i)) }
	var awaits []step
	for i := range s.burst {
		c := s
		c.args = maps.Clone(s.args)
		c.label = numbered(cmp.Or(s.label, "burst@"), i)
		for name, text := range c.args {
			c.args[name] = numbered(text, i)
		}
		if s.verb != "await" {
			c.background, c.want = true, nil
			awaits = append(awaits, step{source: s.source, subject: s.subject, verb: "await", args: fields{"of": c.label}, want: s.want})
		} else {
			c.label = ""
		}
		r.step(c)
	}
	for _, await := range awaits {
		if !s.background {
			r.step(await)
		}
	}
}

// step performs a step and checks its result.
func (r *run) step(s step) {
	var got fields
	try := func() (bool, string) {
		var err error
		if got, err = r.perform(s, r.expand(s.args)); err != nil {
			r.t.Fatalf("%s\n%v", s.source, err)
		}
		return r.matches(got, s.want), got.String()
	}
	if s.poll {
		testbed.Eventually(r.t, patience, s.source, try)
	} else if ok, state := try(); !ok {
		r.t.Fatalf("%s\ngot %s", s.source, state)
	}
	for name, want := range s.want {
		if r.isNewVariable(want) {
			r.vars[want[1:]] = got[name]
		}
	}
}

// perform returns the result of a step. An error means that the step is invalid, or
// that the runner could not perform it.
func (r *run) perform(s step, args fields) (fields, error) {
	switch s.subject {
	case "store":
		return r.storeStep(s.verb, args)
	case "everyone":
		return nil, r.contestStep(s.verb, args)
	case "node1", "node2", "node3", "leader", "nodes":
		return nil, r.nodeStep(s.subject, s.verb)
	}
	a := r.actors[s.subject]
	if a == nil {
		a = newActor(r, s.subject, r.driver)
		r.actors[s.subject] = a
	}
	got, err := a.step(s, args)
	if err == nil && got["token"] != "" && (s.verb == "lock" || s.verb == "lead" || s.verb == "await") {
		err = r.checkToken(a.labels[s.label+args["of"]].args, got.number("token", 0))
	}
	return got, err
}

// checkToken checks that the token for a request is larger than the previous
// holder's. Readers and the holders of a semaphore have no order.
func (r *run) checkToken(request fields, token int) error {
	if request["mode"] == "read" || request["limit"] != "" {
		return nil
	}
	if last := r.tokens[request["name"]]; token <= last {
		return fmt.Errorf("token %d follows token %d", token, last)
	}
	r.tokens[request["name"]] = token
	return nil
}

func (r *run) nodeStep(subject, verb string) error {
	if r.shared {
		return fmt.Errorf("other scenarios use these nodes: add the line %q", "cluster")
	}
	if verb == "grow" {
		return r.grow()
	}
	nodes := r.site.Nodes()
	if subject == "leader" {
		nodes = []*testbed.Node{r.site.Leader()}
	} else if subject != "nodes" {
		nodes = nodes[subject[len("node")]-'1':][:1]
	}
	for _, n := range nodes {
		switch {
		case verb == "kill":
			n.Kill()
		case verb == "pause":
			n.Pause()
		case verb == "isolate":
			r.site.Cut(n, r.site.Others(n)...)
		case verb == "remove":
			if _, err := r.site.store.WishMembers(r.t.Context(), client.MembersWish{Remove: n.Name}); err != nil {
				return err
			}
			n.ExitStatus()
		case verb != "recover":
			return fmt.Errorf("nodes have no verb %s", verb)
		case n.Running():
			n.Resume()
		default:
			n.Start()
		}
	}
	if verb == "recover" {
		r.site.Heal()
		for _, n := range nodes {
			n.WaitReady()
		}
	}
	return nil
}

// grow starts a node at an address that no actor was given.
func (r *run) grow() error {
	if !r.site.grows {
		return fmt.Errorf("this cluster lacks the option %q", "grows")
	}
	n := r.site.Join("new")
	for _, a := range r.actors {
		a.links.add(r.t, n)
		a.links.gateway.expect(n.Addr())
	}
	n.WaitReady()
	r.site.store = r.site.Client(client.WithTimeout(patience))
	return nil
}

var variablePattern = regexp.MustCompile(`\$[a-z]\w*`)

// expand replaces the variables that have a value.
func (r *run) expand(f fields) fields {
	f = maps.Clone(f)
	for name, text := range f {
		f[name] = variablePattern.ReplaceAllStringFunc(text, func(v string) string {
			if r.isNewVariable(v) {
				return v
			}
			return r.vars[v[1:]]
		})
	}
	return f
}

func (r *run) isNewVariable(word string) bool {
	name, isVariable := strings.CutPrefix(word, "$")
	_, known := r.vars[name]
	return isVariable && !known
}

// matches reports whether a result has the wanted fields, and no unexpected error.
func (r *run) matches(got, want fields) bool {
	if !slices.Contains(strings.Split(want["error"], "|"), got["error"]) {
		return false
	}
	for name, value := range r.expand(want) {
		have, ok := got[name]
		if name != "error" && (!ok || have != value && !r.isNewVariable(value)) {
			return false
		}
	}
	return true
}

// tempFile returns the name of a new, empty file.
func (r *run) tempFile() string {
	f, err := os.CreateTemp(r.t.TempDir(), "")
	if err != nil {
		r.t.Fatal(err)
	}
	f.Close()
	return f.Name()
}
