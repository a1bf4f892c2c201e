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

// names are the DNS names in a target. They are looked up whenever the client has
// no node, because a name may not resolve at first, or may resolve to other
// addresses later.
type names struct {
	// srv contains the names of SRV records, which have a host and a port each.
	srv []string
	// hosts contains the host:port entries whose host is a name. The client first
	// dials the name itself. If no node responds, each address of a name with
	// several addresses becomes a separate node.
	hosts []string
}

func newNames(t Target) names {
	n := names{srv: t.SRV}
	for _, addr := range t.Addrs {
		if host, _, err := net.SplitHostPort(addr); err == nil && net.ParseIP(host) == nil {
			n.hosts = append(n.hosts, addr)
		}
	}
	return n
}

// srvName returns the full name of the SRV records. A name that does not begin with
// an underscore is a domain.
func srvName(name string) string {
	if strings.HasPrefix(name, "_") {
		return name
	}
	return "_doozer._tcp." + name
}

// lookUp adds the nodes behind the target's names to the table. It returns an error
// if the table remains empty.
func (r *Router) lookUp() error {
	lookups := make([]func(ctx context.Context) ([]string, error), 0, len(r.names.srv)+len(r.names.hosts))
	for _, name := range r.names.srv {
		lookups = append(lookups, func(ctx context.Context) ([]string, error) { return lookUpSRV(ctx, srvName(name)) })
	}
	if r.findingAny.Failed() {
		for _, addr := range r.names.hosts {
			lookups = append(lookups, func(ctx context.Context) ([]string, error) { return lookUpHost(ctx, addr) })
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
	if r.Nodes.empty() {
		return &Causes{Text: err.Error(), Is: []error{ErrUnreachable, err}}
	}
	return nil
}

func lookUpSRV(ctx context.Context, name string) (addrs []string, err error) {
	_, records, err := net.DefaultResolver.LookupSRV(ctx, "", "", name)
	for _, s := range records { // an error may come with valid records
		addrs = append(addrs, net.JoinHostPort(strings.TrimSuffix(s.Target, "."), strconv.Itoa(int(s.Port))))
	}
	if err == nil && len(addrs) == 0 {
		err = fmt.Errorf("%s has no SRV records", name)
	}
	return addrs, err
}

// lookUpHost returns the addresses of a host name if it has more than one.
func lookUpHost(ctx context.Context, addr string) (addrs []string, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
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

func (t *Nodes) empty() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.all) == 0
}
