package healthport

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/viewtest"
)

func TestLossAndFailsafeMetrics(t *testing.T) {
	line := regexp.MustCompile(`(?m)^doozer_redis_(failsafe_effective|history_losses)\{group="g1"\} (\d+)$`)
	for _, tt := range []struct {
		name   string
		change func(*failover.View)
		want   string
	}{
		{"healthy", func(*failover.View) {}, "failsafe_effective=1 history_losses=0"},
		{"failsafe is off", func(v *failover.View) { v.Conf.Failsafe = false }, "history_losses=0"},
		{"a dead agent", func(v *failover.View) { v.Nodes[1].Alive = false }, "failsafe_effective=0 history_losses=0"},
		{"no promise", func(v *failover.View) { v.Nodes[0].Stat.NoFailsafe = true }, "failsafe_effective=0 history_losses=0"},
		{"deletions", func(v *failover.View) {
			v.History = []failover.Hist{{Deletions: map[string]failover.DataLoss{"n2": {Commands: 9}}}}
		}, "failsafe_effective=1 history_losses=0"},
		{"losses", func(v *failover.View) {
			v.History = []failover.Hist{{Lost: map[string]failover.DataLoss{"n2": {Bytes: 9}}}, {}, {AcceptedLoss: true}}
		}, "failsafe_effective=1 history_losses=2"},
	} {
		src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
		src.Change(func(v *failover.View) { v.Conf.Failsafe = true; tt.change(v) })
		rec := httptest.NewRecorder()
		Handler(Config{Groups: []Group{{Source: src, Self: "n1"}}}).ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
		var got []string
		for _, m := range line.FindAllStringSubmatch(rec.Body.String(), -1) {
			got = append(got, m[1]+"="+m[2])
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %q, want %s", tt.name, got, tt.want)
		}
	}
}

// TestVerdictMetrics checks that monitoring sees each warning of status.
func TestVerdictMetrics(t *testing.T) {
	isSet := regexp.MustCompile(`(?m)^doozer_redis_(can_fail_over|has_master|\w+_warning)\{.*\} 1$`)
	const healthy = "can_fail_over has_master"
	const warned = "can_fail_over group_warning has_master"
	waiting := []failover.NodeView{{Name: "n3", Stat: failover.Stat{Note: "no fence"}}}
	for _, tt := range []struct {
		name   string
		change func(*failover.View)
		want   string // the metrics that are 1
	}{
		{"healthy", func(*failover.View) {}, healthy},
		{"a warning", func(v *failover.View) { v.Nodes[0].Stat.Warning = "no fence" }, healthy + " node_warning"},
		{"a slow link", func(v *failover.View) { v.Nodes[1].Stat.LinkWhy = "slow" }, healthy + " node_warning"},
		{"a note", func(v *failover.View) { v.Nodes[1].Stat.Note = "disk full" }, "has_master node_warning"},
		{"an agent can't join", func(v *failover.View) { v.Waiting = waiting }, healthy + " node_warning"},
		{"no settings", func(v *failover.View) { v.HasConf = false }, warned},
		{"an invalid file", func(v *failover.View) { v.Problems = []string{"cmd"} }, warned},
		{"an outside replica", func(v *failover.View) { v.Nodes[0].Stat.Outside = "h:1" }, healthy},
		{"the same with sync", func(v *failover.View) { v.Nodes[0].Stat.Outside, v.Conf.Sync = "h:1", 1 }, warned},
		{"a closed gate", func(v *failover.View) { v.Nodes[0].Stat.Gate = "closed" }, "can_fail_over"},
		{"failsafe without the store", func(v *failover.View) { v.Promised = true }, "has_master"},
		{"a stale view", func(v *failover.View) { v.Fresh = false }, ""},
	} {
		src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
		h := Handler(Config{Groups: []Group{{Source: src, Self: "n1"}}})
		src.Change(tt.change)
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
		var got []string
		for _, m := range isSet.FindAllStringSubmatch(rec.Body.String(), -1) {
			got = append(got, m[1])
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %q, want %s", tt.name, got, tt.want)
		}
	}
}

func TestAlertRules(t *testing.T) {
	need.Program(t, "promtool")
	// The copy makes the go command notice changes of the files.
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../packaging/prometheus")); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("promtool", "test", "rules", dir+"/alerts_redis_test.yaml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
