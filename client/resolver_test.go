package client_test

import (
	"context"
	"errors"
	"net"
)

// Package net creates some global channels at its first lookup. If that happened in a
// synctest bubble, any later lookup outside that bubble would crash the test program. So the
// first lookup happens here. No lookup of these tests sends anything.
func init() {
	offline := func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: offline}
	_, _ = net.DefaultResolver.LookupHost(context.Background(), "doozer.test.")
}
