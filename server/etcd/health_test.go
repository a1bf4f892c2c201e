package etcd_test

import (
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
)

// probe checks the status of a GET request, and that its response contains want.
func (e *caller) probe(path string, code int, want string) {
	e.Helper()
	res := must(e.http.Get(e.url + path))
	defer res.Body.Close()
	text := string(must(io.ReadAll(res.Body)))
	if res.StatusCode != code || !strings.Contains(text, want) {
		e.Errorf("GET %s: %d %q, want %d with %q", path, res.StatusCode, text, code, want)
	}
}

// TestProbes calls the health probes without credentials.
func TestProbes(t *testing.T) {
	run(t, doozertest.Options{Nodes: 3, Keys: true}, func(t *testing.T, c *doozertest.Cluster, e *caller) {
		e.probe("/health?exclude=NOSPACE", 200, `"health":"true"`)
		e.probe("/readyz?verbose", 200, "[+]linearizable_read ok\n[+]non_learner ok\nok\n")
		e.probe("/readyz/unknown", 404, "")

		node := c.Nodes()[0]
		node.Isolate()
		for range 2 { // also if the node starts without a majority
			time.Sleep(10 * time.Second)
			e = dial(t, c, node, nil).withDeadline()
			e.probe("/health", 503, `{"health":"false","reason":"RAFT NO LEADER"}`)
			e.probe("/health?serializable=true", 200, `"health":"true"`)
			e.probe("/livez", 200, "ok\n")
			e.probe("/livez/serializable_read", 200, "ok\n")
			e.probe("/readyz", 503, "[-]linearizable_read failed")
			e.probe("/readyz?exclude=linearizable_read", 200, "ok\n")
			e.probe("/readyz/data_corruption", 200, "ok\n")

			health := healthpb.NewHealthClient(e.conn)
			w := must(health.Watch(e.ctx, &healthpb.HealthCheckRequest{}))
			for method, res := range map[string]*healthpb.HealthCheckResponse{
				"Check": must(health.Check(e.ctx, &healthpb.HealthCheckRequest{})),
				"List":  must(health.List(e.ctx, &healthpb.HealthListRequest{})).Statuses[""],
				"Watch": must(w.Recv()),
			} {
				if res.GetStatus() != healthpb.HealthCheckResponse_SERVING {
					t.Errorf("%s: %v, want SERVING", method, res)
				}
			}
			_, err := health.Check(e.ctx, &healthpb.HealthCheckRequest{Service: "unknown"})
			e.wants("Check of an unknown service", err, status.Error(codes.NotFound, ""))
			node.Restart()
			e.wants("Watch at a node that stops", errOf(w.Recv()), rpctypes.ErrGRPCStopped)
		}
	})
}

func TestProbesOfStandby(t *testing.T) {
	run(t, doozertest.Options{Nodes: 3}, func(t *testing.T, c *doozertest.Cluster, _ *caller) {
		e := dial(t, c, c.Join("d"), nil)
		e.probe("/readyz", 503, "[-]non_learner failed")
		e.probe("/readyz?exclude=non_learner", 200, "ok\n")
	})
}
