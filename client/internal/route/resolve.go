package route

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// srvName returns the full name of the SRV records. A name that does not begin with
// an underscore is a domain.
func srvName(name string) string {
	if strings.HasPrefix(name, "_") {
		return name
	}
	return "_doozer._tcp." + name
}

// lookUp adds the nodes behind the target's DNS names to the table. It returns an error
// if the table remains empty. It is called whenever the client has no node, because a
// name may not resolve at first, or may resolve to other addresses later.
//
// The client first dials a host name itself. If no node responds, each address of a
// name with several addresses becomes a separate node.
func (r *Router) lookUp() error {
	var lookups []func(ctx context.Context) ([]string, error)
	for _, name := range r.Target.SRV {
		lookups = append(lookups, func(ctx context.Context) ([]string, error) { return lookUpSRV(ctx, srvName(name)) })
	}
	for _, addr := range r.Target.Addrs {
		if host, port, err := net.SplitHostPort(addr); err == nil && net.ParseIP(host) == nil && r.findingAny.Failed() {
			lookups = append(lookups, func(ctx context.Context) ([]string, error) { return lookUpHost(ctx, host, port) })
		}
	}
	if len(lookups) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, lookupTimeout)
	defer cancel()
	found, errs := make([][]string, len(lookups)), make([]error, len(lookups))
	var wg sync.WaitGroup
	for i, look := range lookups {
		wg.Go(func() { found[i], errs[i] = look(ctx) })
	}
	wg.Wait()
	err := errors.Join(errs...)
	if err == nil || len(slices.Concat(found...)) > 0 {
		r.Nodes.setResolved(slices.Concat(found...))
	}
	if len(r.order(nil)) == 0 {
		return &Causes{Text: err.Error(), Is: []error{ErrUnreachable, err}}
	}
	return nil
}

func lookUpSRV(ctx context.Context, name string) (addrs []string, err error) {
	_, records, err := net.DefaultResolver.LookupSRV(ctx, "", "", name)
	return srvAddrs(name, records, err)
}

// srvAddrs converts the result of a lookup. An error may come with valid records.
func srvAddrs(name string, records []*net.SRV, err error) (addrs []string, _ error) {
	for _, s := range records {
		if s.Target != "." { // "no service", by RFC 2782
			addrs = append(addrs, net.JoinHostPort(strings.TrimSuffix(s.Target, "."), strconv.Itoa(int(s.Port))))
		}
	}
	switch {
	case err != nil || len(addrs) > 0:
		return addrs, err
	case len(records) > 0:
		return nil, fmt.Errorf("%s has no service: its SRV record has the target \".\"", name)
	}
	return nil, fmt.Errorf("%s has no SRV records", name)
}

// lookUpHost returns the addresses of a host name if it has more than one.
func lookUpHost(ctx context.Context, host, port string) (addrs []string, err error) {
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil || len(ips) < 2 {
		return nil, err
	}
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip, port))
	}
	return addrs, nil
}

// setResolved updates the table with addresses from DNS. It removes addresses of
// earlier lookups that are not in addrs, unless they are in use.
func (t *Nodes) setResolved(addrs []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all = slices.DeleteFunc(t.all, func(n *Node) bool {
		if t.namedOnly && !n.inTarget {
			return true // a member that the target may name now
		}
		return n.resolved && n.conn == nil && !slices.Contains(addrs, n.Addr)
	})
	for _, addr := range addrs {
		known := slices.ContainsFunc(t.all, func(n *Node) bool { return n.Addr == addr })
		if !known && len(t.all) < maxNodes {
			t.all = append(t.all, &Node{Addr: addr, inTarget: true, resolved: true})
		}
	}
}
