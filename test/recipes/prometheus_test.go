package recipes

import (
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestPrometheus(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "prometheus")
	s := newStage(t)
	addr := loopback.Addr(t)
	web, stopWeb := s.join()
	db, stopDB := s.join()
	r := s.open("Prometheus", "10.0.0.9:9187", db)
	s.run(r.commands[0])
	s.start(r.commands[1])
	s.run(r.commands[2])
	s.start("prometheus --config.file etc/prometheus/prometheus.yml --storage.tsdb.path data --web.listen-address " + addr)
	loopback.Await(t, addr)
	targets := func() string { return get("http://" + addr + "/api/v1/targets") }
	s.until(`"labels":{"instance":"`+web+`","job":"web"}`, targets)
	s.until(`"labels":{"env":"prod","instance":"`+db+`","job":"db"}`, targets)
	added, leave := s.join()
	s.until(`"labels":{"instance":"`+added+`","job":"web"}`, targets)
	stopWeb()
	stopDB()
	s.removeLast(leave)
	s.until(added, s.read("etc/prometheus/web.yml"))
}
