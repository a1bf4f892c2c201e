package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/server/boot"
)

// These tests check the files in packaging/ against the program.

func distFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../packaging", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestTellSystemd checks the notification for units with Type=notify.
func TestTellSystemd(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	(&program{env: []string{"NOTIFY_SOCKET=" + socket}}).notifySystemd()
	buf := make([]byte, 100)
	if n, _, err := conn.ReadFrom(buf); err != nil || string(buf[:n]) != "READY=1" {
		t.Errorf("%q, %v", buf[:n], err)
	}
}

// TestUnits checks that systemd accepts the units, and that the program accepts
// their settings.
func TestUnits(t *testing.T) {
	need.Program(t, "systemd-analyze")
	dir := t.TempDir()
	for _, name := range []string{
		"doozerd.service", "doozer-redis-agent.service", "doozer-archive.service", "doozer-archive-copy.service", "doozer-archive-copy.timer",
	} {
		text := distFile(t, "systemd/"+name)
		path := filepath.Join(dir, name)
		// The programs are not installed here.
		here := regexp.MustCompile(`(?m)^ExecStart=\S+`).ReplaceAllString(text, "ExecStart=/bin/true")
		if err := os.WriteFile(path, []byte(here), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command("systemd-analyze", "--man=no", "verify", path).CombinedOutput(); err != nil || strings.Contains(string(out), dir) {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		if name == "doozerd.service" {
			understands(t, strings.Fields(regexp.MustCompile(`(?m)^ExecStart=\S+ (.*)`).FindStringSubmatch(text)[1])...)
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^DOOZERD_(\w+)=(.*)`).FindAllStringSubmatch(distFile(t, "systemd/doozerd.env"), -1) {
		understands(t, "--"+strings.ToLower(strings.ReplaceAll(m[1], "_", "-")), m[2])
	}
}

func understands(t *testing.T, args ...string) {
	t.Helper()
	if err := (&program{stdout: io.Discard, stderr: io.Discard}).rootCommand().ParseFlags(args); err != nil {
		t.Errorf("%q: %v", args, err)
	}
}

// TestKubernetes starts a node with the flags of the manifest and a key made by the
// command in the manual. It also checks that the manifest has three probes.
func TestKubernetes(t *testing.T) {
	text := distFile(t, "kubernetes/doozer.yaml")
	dir := t.TempDir()
	var args []string
	var probes []string
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var object struct {
			Kind string
			Spec struct {
				Template struct {
					Spec struct {
						Containers []struct {
							Args                                        []string
							LivenessProbe, ReadinessProbe, StartupProbe struct {
								HTTPGet struct{ Path string } `yaml:"httpGet"`
							} `yaml:",omitempty"`
						}
					}
				}
			}
		}
		err := d.Decode(&object)
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range object.Spec.Template.Spec.Containers {
			args = c.Args
		}
		probes = regexp.MustCompile(`path: (/\w+z)`).FindAllString(text, -1)
	}
	if len(args) == 0 || len(probes) != 3 {
		t.Fatalf("the manifest has the arguments %q and the probes %q", args, probes)
	}
	page := strings.ReplaceAll(distFile(t, "../docs/kubernetes.md"), "\\\n", "")
	init := regexp.MustCompile(`doozerd (init .*)`).FindStringSubmatch(page)
	var stdout, stderr output.Buffer
	command := strings.ReplaceAll(init[1], "$svc", "doozer.default.svc.cluster.local")
	line := strings.Fields(strings.ReplaceAll(command, "~/doozer-keys", dir))
	if status := run(line, nil, &stdout, &stderr, nil); status != 0 {
		t.Fatalf("%q: %s", line, stderr.String())
	}
	p := &program{env: []string{"DOOZERD_SERVICE_HOST=10.0.0.1", "DOOZERD_PORT=tcp://10.0.0.1:8046"}, stdout: io.Discard, stderr: io.Discard}
	cmd := p.rootCommand()
	expand := strings.NewReplacer(
		"$(POD)", "doozer-0", "$(NAMESPACE)", "default",
		"/nodes/", dir+"/", "/data/", dir+"/",
		"=:8046", "=:0", "=:8056", "=:0", "=:8000", "=:0",
	)
	for i := range args {
		args[i] = expand.Replace(args[i])
	}
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	if err := p.readEnv(cmd); err != nil {
		t.Fatal(err)
	}
	n, err := boot.Start(p.cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Stop(t.Context())
	if _, err := os.Stat(filepath.Join(dir, keys.NodeFile("doozer-2"))); err != nil {
		t.Error(err)
	}
}

// TestMetricsOfBoards checks that nodes export all metrics used by the alert rules
// and the dashboard.
func TestMetricsOfBoards(t *testing.T) {
	resp, err := http.Get(doozertest.Start(t, doozertest.Options{}).Leader().URL() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	// The page omits metrics that have no value yet, or never get one on this node.
	known := map[string]bool{
		"doozer_certificate_expiry_seconds": true, "doozer_requests_total": true, "doozer_request_seconds": true,
		"doozer_connections_refused_total": true, "doozer_commit_seconds": true,
		"doozer_problems":            true, // from the second scrape on; TestReferenceOfMetrics has it
		"doozer_copy_lag_seconds":    true, // of doozer load
		"doozer_archive_lag_seconds": true, "doozer_archive_backup_ok": true, "doozer_archive_copy_lag_seconds": true,
	}
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (\S+)`).FindAllStringSubmatch(string(page), -1) {
		known[m[1]] = true
	}
	// The reference lists the metrics that Redis agents really have.
	for _, name := range regexp.MustCompile(`doozer_redis_\w+`).FindAllString(distFile(t, "../docs/reference/metrics.md"), -1) {
		known[name] = true
	}
	var rules struct {
		Groups []struct {
			Rules []struct{ Alert, Record, Expr string }
		}
	}
	if err := yaml.Unmarshal([]byte(distFile(t, "prometheus/alerts.yaml")), &rules); err != nil {
		t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(distFile(t, "grafana/doozer.json")), &board); err != nil {
		t.Fatal(err)
	}
	exprs := map[string]string{}
	for _, g := range rules.Groups {
		for _, r := range g.Rules {
			exprs["rule "+r.Alert+r.Record] = r.Expr
			known[r.Record] = true
		}
	}
	for _, p := range board.Panels {
		for i, target := range p.Targets {
			exprs[fmt.Sprintf("panel %s %d", p.Title, i)] = target.Expr
		}
	}
	if len(exprs) < 30 {
		t.Errorf("only %d expressions were found", len(exprs))
	}
	for name, expr := range exprs {
		used := regexp.MustCompile(`\b(doozer|process|go)_\w+|\bdoozer:[\w:]+`).FindAllString(expr, -1)
		if len(used) == 0 && !strings.Contains(expr, "up{") {
			t.Errorf("%s uses no metric: %s", name, expr)
		}
		for _, metric := range used {
			if !known[strings.TrimSuffix(metric, "_bucket")] {
				t.Errorf("%s: no node has the metric %s", name, metric)
			}
		}
	}
}
