// Package grpcresolver lets clients of grpc-go dial services of package registry by
// name:
//
//	conn, err := grpc.NewClient("doozer:///web", grpc.WithResolvers(grpcresolver.New(c)), ...)
//
// The connection is updated when instances join or leave. By default all calls go
// to one instance. To distribute them over all instances, use the service config
// {"loadBalancingConfig":[{"round_robin":{}}]}.
//
// Each connection runs one goroutine until the connection is closed.
package grpcresolver

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/resolver"

	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
)

// New returns a resolver for the scheme "doozer", to be used with
// grpc.WithResolvers. st is usually a *client.Client.
func New(st session.Store) resolver.Builder { return builder{st} }

type builder struct{ st session.Store }

func (builder) Scheme() string { return "doozer" }

// Build starts to watch the service that target names. If the name is invalid,
// grpc.NewClient or the first call returns an error.
func (b builder) Build(target resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	if target.URL.Host != "" {
		return nil, errors.New("use doozer:///NAME with three slashes: the address can't contain a host")
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &watcher{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		hasInstances := false // the last state had instances
		for set, err := range registry.Watch(ctx, b.st, target.Endpoint()) {
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				cc.ReportError(err)
				return
			}
			var state resolver.State
			for _, in := range set {
				addr := resolver.Address{Addr: in.Addr}
				state.Endpoints = append(state.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{addr}})
				state.Addresses = append(state.Addresses, addr) // for balancers that don't know endpoints
			}
			if hasInstances || len(set) > 0 {
				_ = cc.UpdateState(state) // ignore the error, because the balancer reports it to callers
			}
			if len(set) == 0 {
				cc.ReportError(fmt.Errorf("the service %s has no instances", target.Endpoint()))
			}
			hasInstances = len(set) > 0
		}
	}()
	return r, nil
}

// watcher is the resolver of one connection.
type watcher struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// ResolveNow does nothing, because the connection receives every change anyway.
func (*watcher) ResolveNow(resolver.ResolveNowOptions) {}

func (r *watcher) Close() {
	r.cancel()
	<-r.done
}
