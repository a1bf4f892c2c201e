package clients_test

import (
	"errors"
	"net/url"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

// links are the connections of one actor to the nodes. Their faults affect no other
// actor.
type links struct {
	site      *site
	grpc, web []*proxy.Link // by node
	gateway   *gateway      // between web and the nodes; unused with TLS
}

func newLinks(t *testing.T, s *site) *links {
	l := &links{site: s, gateway: newGateway(t)}
	for _, n := range s.Nodes() {
		l.add(t, n)
	}
	return l
}

// add creates the links to a node.
func (l *links) add(t *testing.T, n *testbed.Node) {
	link := func(target string) *proxy.Link {
		// Not 127.0.0.1 where possible, so the address is in no certificate.
		link, err := proxy.New(target, proxy.Options{Addr: loopback.Addr(t)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(link.Close)
		return link
	}
	grpcTarget, webTarget := n.Addr(), n.WebAddr()
	if !l.site.keys {
		webTarget = l.gateway.serve(webTarget)
	}
	if l.site.grows {
		grpcTarget = l.gateway.tap(grpcTarget)
	}
	web := link(webTarget)
	l.gateway.advertise(n.Name, web.Addr())
	l.grpc = append(l.grpc, link(grpcTarget))
	l.web = append(l.web, web)
}

// target returns the fields of the request open that lead to the links. With nodes=N
// it names only the first N nodes.
func (l *links) target(args fields) map[string]any {
	scheme := "http://"
	if l.site.keys {
		scheme = "https://"
	}
	nodes := []string{}
	routes := map[string]string{}
	query := url.Values{}
	for i, n := range l.site.Nodes() {
		routes[n.Addr()] = l.grpc[i].Addr()
		if i < args.number("nodes", len(l.web)) {
			nodes = append(nodes, scheme+l.web[i].Addr())
			query.Add("ca", n.Addr())
		}
	}
	if key := args["key"]; key != "" {
		query.Set("key", key)
	}
	return map[string]any{"nodes": nodes, "routes": routes, "uri": "doozer:?" + query.Encode()}
}

// step performs a step. It returns errors.ErrUnsupported if links have no such verb.
func (l *links) step(verb string, args fields) (fields, error) {
	delay, _ := time.ParseDuration(args["by"]) // only slow has it
	change := map[string]func(*proxy.Link) error{
		"cut":         func(k *proxy.Link) error { return k.Cut(proxy.Both) },
		"cut-replies": func(k *proxy.Link) error { return k.Cut(proxy.Back) },
		"slow":        func(k *proxy.Link) error { k.Delay(proxy.Back, delay); return nil },
		"refuse":      func(k *proxy.Link) error { defer k.Reset(); return k.SetTargetDown() },
		"reset":       func(k *proxy.Link) error { k.Reset(); return nil },
		"forget":      func(k *proxy.Link) error { k.Forget(args["resets"] == "true"); return nil },
		"heal":        heal,
	}[verb]
	if change == nil {
		return l.gateway.step(verb, args)
	}
	var err error
	for i := range l.web {
		if args.number("node", i+1) == i+1 {
			err = errors.Join(err, change(l.web[i]), change(l.grpc[i]))
		}
	}
	return nil, err
}

// heal undoes the faults of a link. It waits until the link's address is free: a process
// that another run is starting has a copy of the old listener until it runs its program.
func heal(k *proxy.Link) (err error) {
	k.Heal()
	testbed.Poll(patience, func() (bool, string) {
		err = k.SetTargetUp()
		return !errors.Is(err, syscall.EADDRINUSE), ""
	})
	return err
}
