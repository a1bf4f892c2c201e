// Package nameserver runs DNS servers for tests.
package nameserver

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// Records are the records of a name. A name without any does not exist.
type Records struct {
	Addrs []netip.Addr // IPv4 only
	SRV   []net.SRV
}

// Start answers questions at a UDP address until the test ends, and returns that address.
// It calls find with each name, in lower case and with a final dot.
func Start(t testing.TB, addr string, find func(name string) Records) string {
	t.Helper()
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for buf := make([]byte, 4096); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(answer(buf[:n], find), from) // the caller asks again
		}
	})
	t.Cleanup(func() {
		_ = conn.Close()
		serving.Wait()
	})
	return conn.LocalAddr().String()
}

func answer(question []byte, find func(name string) Records) []byte {
	var m dnsmessage.Message
	if m.Unpack(question) != nil || len(m.Questions) != 1 {
		return nil
	}
	m.Response = true
	m.Authoritative = true
	m.Additionals = nil
	q := m.Questions[0]
	add := func(body dnsmessage.ResourceBody) {
		header := dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}
		m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: body})
	}
	records := find(strings.ToLower(q.Name.String()))
	switch {
	case len(records.Addrs)+len(records.SRV) == 0:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		for _, ip := range records.Addrs {
			add(&dnsmessage.AResource{A: ip.As4()})
		}
	case q.Type == dnsmessage.TypeSRV:
		for _, srv := range records.SRV {
			add(&dnsmessage.SRVResource{Port: srv.Port, Target: dnsmessage.MustNewName(srv.Target)})
		}
	}
	packed, err := m.Pack()
	if err != nil {
		panic(err)
	}
	return packed
}
