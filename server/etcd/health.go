package etcd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
)

// healthCheck is a part of /livez or /readyz. Its name is etcd's.
type healthCheck struct {
	name string
	run  func(context.Context) error
}

// routeProbes adds etcd's health probes to mux. They need no credentials, so their errors have
// no details.
func (s *Server) routeProbes(mux *http.ServeMux) {
	mux.HandleFunc("GET /health", s.serveHealth)
	probes := map[string][]healthCheck{
		"/livez": {
			{"serializable_read", s.checkLive},
		},
		"/readyz": {
			{"data_corruption", s.checkState}, // a node that differs from the majority refuses all reads
			{"serializable_read", s.checkLocalRead},
			{"linearizable_read", s.checkMajority},
			{"non_learner", s.checkVoter},
		},
	}
	for path, checks := range probes {
		mux.Handle("GET "+path, probeHandler(checks...))
		for _, check := range checks {
			mux.Handle("GET "+path+"/"+check.name, probeHandler(check))
		}
	}
}

var errNoReads = errors.New("RANGE ERROR: the node serves no reads; see 'doozer status'")

// checkLive is like checkState, but passes while reads wait for the load of a snapshot.
func (s *Server) checkLive(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if s.cfg.State.Quarantined() != "" || s.cfg.State.Live(ctx) != nil {
		return errNoReads
	}
	return nil
}

// checkState checks that the node can read its state. An empty state passes too: a node that joins
// has no data yet, and would be killed if its liveness probe, such as /health?serializable=true,
// failed.
func (s *Server) checkState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if _, err := s.db.Members(ctx); err != nil {
		return errNoReads
	}
	return nil
}

// checkLocalRead checks that the port serves serializable reads.
func (s *Server) checkLocalRead(ctx context.Context) error {
	if !s.isOpen() {
		return errNoReads
	}
	return s.checkState(ctx)
}

func (s *Server) checkMajority(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.timers.minOutage)
	defer cancel()
	if _, err := s.db.Rev(ctx); err != nil {
		return errors.New("RAFT NO LEADER")
	}
	return nil
}

func (s *Server) checkVoter(context.Context) error {
	if s.cfg.Raft().Role == "learner" {
		return errors.New("the node is a standby")
	}
	return nil
}

// serveHealth reports whether the node can serve a read.
func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	check := s.checkMajority
	if r.URL.Query().Get("serializable") == "true" {
		check = s.checkState
	}
	w.Header().Set("Content-Type", "application/json")
	if err := check(r.Context()); err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, `{"health":"false","reason":%q}`, err)
		return
	}
	fmt.Fprint(w, `{"health":"true","reason":""}`)
}

// probeHandler returns a handler that runs the checks that a request doesn't exclude.
func probeHandler(checks ...healthCheck) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		var report strings.Builder
		failed := false
		for _, check := range checks {
			if slices.Contains(query["exclude"], check.name) {
				continue
			}
			if err := check.run(r.Context()); err != nil {
				failed = true
				fmt.Fprintf(&report, "[-]%s failed: %v\n", check.name, err)
			} else {
				fmt.Fprintf(&report, "[+]%s ok\n", check.name)
			}
		}
		if failed {
			http.Error(w, report.String(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		if query.Has("verbose") {
			fmt.Fprint(w, report.String())
		}
		fmt.Fprintln(w, "ok")
	}
}

// healthService is gRPC's health service. As in etcd, it reports SERVING while the port is
// open, with or without a majority.
type healthService struct {
	*health.Server
	serving context.Context
	watches *semaphore.Weighted // a client needs one for each connection
}

func newHealthService(serving context.Context) healthService {
	return healthService{health.NewServer(), serving, semaphore.NewWeighted(maxConns)}
}

// Watch sends the status, which never changes. Unlike the embedded method, it returns when the
// server stops.
func (h healthService) Watch(r *healthpb.HealthCheckRequest, out healthpb.Health_WatchServer) error {
	if !h.watches.TryAcquire(1) {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	defer h.watches.Release(1)
	res, err := h.Check(out.Context(), r)
	if err != nil {
		res = &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVICE_UNKNOWN}
	}
	if err := out.Send(res); err != nil {
		return err
	}
	select {
	case <-h.serving.Done():
		return rpctypes.ErrGRPCStopped
	case <-out.Context().Done():
		return out.Context().Err()
	}
}
