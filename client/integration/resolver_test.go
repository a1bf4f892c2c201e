package integration

import (
	"context"
	"errors"
	"net"
)

// Package net creates some global channels at its first lookup. If that happened in a
// synctest bubble, any later lookup outside that bubble would crash the test program. So the
// first lookup happens here. It sends nothing.
func init() {
	offline := func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	r := &net.Resolver{PreferGo: true, Dial: offline}
	_, _ = r.LookupHost(context.Background(), "doozer.test.")
}
