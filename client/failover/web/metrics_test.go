package web

import (
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/viewtest"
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
		{"no promise", func(v *failover.View) { v.Nodes[0].Stat.Warning = "x; failsafe has no effect: y" }, "failsafe_effective=0 history_losses=0"},
		{"losses", func(v *failover.View) {
			v.History = []failover.Hist{{Lost: map[string]failover.Lost{"n2": {Bytes: 9}}}, {}, {AcceptedLoss: true}}
		}, "failsafe_effective=1 history_losses=2"},
	} {
		src := viewtest.New("10.0.0.1:6379", "10.0.0.2:6379")
		src.Change(func(v *failover.View) { v.Conf.Failsafe = true; tt.change(v) })
		rec := httptest.NewRecorder()
		Handler(Config{Source: src, Self: "n1"}).ServeHTTP(rec, httptest.NewRequest("GET", "/metrics", nil))
		var got []string
		for _, m := range line.FindAllStringSubmatch(rec.Body.String(), -1) {
			got = append(got, m[1]+"="+m[2])
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %q, want %s", tt.name, got, tt.want)
		}
	}
}
