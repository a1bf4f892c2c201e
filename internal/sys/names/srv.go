package names

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// SRV is like Host, but returns the host:port of each SRV record of name.
func (c *Cache) SRV(ctx context.Context, name string) ([]string, error) {
	return c.Lookup(ctx, name, func(ctx context.Context) ([]string, error) {
		return c.resolve(name, func(r *net.Resolver) ([]string, error) {
			_, records, err := r.LookupSRV(ctx, "", "", name)
			return srvAddrs(name, records, err)
		})
	})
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
