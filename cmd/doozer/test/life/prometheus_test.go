package life

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// startPrometheus starts a Prometheus with the shipped rules. archiver is the address of the
// archiver's metrics.
func (s *realSite) startPrometheus(w *world, archiver string) {
	var nodes []string
	for _, n := range s.cluster.Nodes() {
		nodes = append(nodes, n.WebAddr())
	}
	rules, err := filepath.Abs(rulesFile)
	w.must(err)
	config, err := json.Marshal(object{ // JSON is YAML
		"global":     object{"scrape_interval": closeInterval.String(), "evaluation_interval": closeInterval.String()},
		"rule_files": []string{rules},
		"scrape_configs": []object{
			{"job_name": "doozer", "static_configs": []object{{"targets": nodes}}},
			{"job_name": "doozer-archive", "static_configs": []object{{"targets": []string{archiver}}}},
		},
	})
	w.must(err)
	path := filepath.Join(w.dir, "prometheus.yml")
	w.must(os.WriteFile(path, config, 0o666))

	s.prometheus = s.cluster.FreeAddr()
	w.run("prometheus", func(string) {}, "prometheus", "--config.file", path,
		"--storage.tsdb.path", filepath.Join(w.dir, "prometheus"), "--web.listen-address", s.prometheus)
	w.await("Prometheus scrapes all targets", func() bool {
		up, err := s.ask(w, "up == 1")
		return err == nil && len(up) == len(nodes)+1
	})
}

func (s *realSite) monitor(w *world, _ time.Duration) func([]query) {
	return func(queries []query) {
		for _, q := range queries {
			got, err := s.ask(w, q.expr)
			if w.ok("ask Prometheus", err) && !slices.Equal(got, slices.Sorted(slices.Values(q.want))) {
				w.failf("the alerts are wrong: %s: got %q, want %q", q.problem, got, q.want)
			}
		}
	}
}

// ask returns the sorted alert names of the samples that expr yields.
func (s *realSite) ask(w *world, expr string) ([]string, error) {
	r, err := w.web.Get("http://" + s.prometheus + "/api/v1/query?query=" + url.QueryEscape(expr))
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	var answer struct {
		Status, Error string
		Data          struct {
			Result []struct{ Metric map[string]string }
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&answer); err != nil {
		return nil, err
	}
	if answer.Status != "success" {
		return nil, fmt.Errorf("%s: %s", expr, answer.Error)
	}
	var names []string
	for _, sample := range answer.Data.Result {
		names = append(names, sample.Metric["alertname"])
	}
	slices.Sort(names)
	return names, nil
}
