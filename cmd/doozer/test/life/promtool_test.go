package life

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// No Prometheus can run in simulated time. So the test scrapes the metrics itself, and
// 'promtool test rules' evaluates the shipped rules on them.

// target is something that Prometheus would scrape.
type target struct {
	job, instance string
	scrape        func() (metrics []byte, err error)
}

// recording has the series of one target, by their name and labels.
type recording map[string]*series

// series is a list of values in promtool's notation, where 5+0x2 means 5 5 5.
type series struct {
	text    strings.Builder // without the last run of equal values
	last    string
	repeats int // the length of that run
	length  int
}

const (
	absent = "_"
	stale  = "stale" // ends a series at once, as Prometheus does when it vanishes
)

func (s *series) add(value string) {
	if value != s.last {
		s.flush()
	}
	s.last = value
	s.repeats++
	s.length++
}

func (s *series) flush() {
	switch {
	case s.repeats == 0:
	case s.repeats == 1:
		fmt.Fprintf(&s.text, "%s ", s.last)
	case s.last == absent:
		fmt.Fprintf(&s.text, "%sx%d ", absent, s.repeats)
	default:
		fmt.Fprintf(&s.text, "%s+0x%d ", s.last, s.repeats-1)
	}
	s.repeats = 0
}

// add adds the result of scrape number i. It keeps the metrics for which wanted returns true.
func (r recording) add(i int, metrics []byte, wanted func(name string) bool) {
	for line := range bytes.Lines(metrics) {
		if line[0] == '#' || !wanted(string(line[:bytes.IndexAny(line, "{ ")])) {
			continue
		}
		gap := bytes.LastIndexByte(line, ' ')
		name := string(line[:gap])
		if r[name] == nil {
			r[name] = &series{last: absent, repeats: i, length: i}
		}
		r[name].add(string(bytes.TrimSpace(line[gap:])))
	}
	for _, s := range r {
		switch {
		case s.length > i:
		case s.last == stale || s.last == absent:
			s.add(absent)
		default:
			s.add(stale)
		}
	}
}

// recordMetrics implements site.monitor for the given targets.
func (w *world) recordMetrics(targets []target, wanted func(name string) bool, interval time.Duration) func([]query) {
	began := time.Now()
	ctx, cancel := context.WithCancel(w.ctx)
	var scrapers sync.WaitGroup
	recordings := make([]recording, len(targets))
	for k, t := range targets {
		recordings[k] = recording{}
		scrapers.Go(func() {
			for i := 0; sleep.For(ctx, time.Until(began.Add(time.Duration(i)*interval))) == nil; i++ {
				metrics, err := t.scrape()
				if err != nil {
					recordings[k].add(i, []byte("up 0\n"), wanted)
				} else {
					recordings[k].add(i, append(metrics, "up 1\n"...), wanted)
				}
			}
		})
	}
	return func(queries []query) {
		length := time.Since(began)
		cancel()
		scrapers.Wait()
		var input []object
		for k, t := range targets {
			for name, s := range recordings[k] {
				s.flush()
				input = append(input, object{"series": t.label(name), "values": s.text.String()})
			}
		}
		w.promtool(input, interval, length, queries)
	}
}

// label adds the labels of t to the name of a series.
func (t target) label(series string) string {
	name, own, ok := strings.Cut(series, "{")
	if !ok {
		own = "}"
	}
	return fmt.Sprintf("%s{job=%q,instance=%q,%s", name, t.job, t.instance, own)
}

type object = map[string]any

// promtool evaluates the rules on the input, and then the queries.
func (w *world) promtool(input []object, interval, length time.Duration, queries []query) {
	seconds := func(d time.Duration) string { return fmt.Sprintf("%ds", int(d.Seconds())) }
	var tests []object
	for _, q := range queries {
		samples := []object{}
		for _, name := range q.want {
			samples = append(samples, object{"labels": fmt.Sprintf("{alertname=%q}", name), "value": 1})
		}
		// promtool prints the expression of a failed test, with its comment.
		tests = append(tests, object{"expr": q.expr + " # " + q.problem, "eval_time": seconds(length), "exp_samples": samples})
	}
	rules, err := filepath.Abs(rulesFile)
	w.must(err)
	text, err := json.Marshal(object{ // JSON is YAML
		"rule_files":          []string{rules},
		"evaluation_interval": seconds(interval),
		"tests":               []object{{"interval": seconds(interval), "input_series": input, "promql_expr_test": tests}},
	})
	w.must(err)
	path := filepath.Join(w.dir, "alerts_test.yaml")
	w.must(os.WriteFile(path, text, 0o666))
	// Simulated time stands still meanwhile.
	if out, err := exec.Command("promtool", "test", "rules", path).CombinedOutput(); err != nil {
		w.failf("the alerts are wrong: %v\n%s", err, out)
	}
}
