package cluster_test

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/doozer-store/doozer/drill/cluster"
)

// podNames is a DNS server that responds like the one of Kubernetes for a headless
// service. doozer-0.doozer is the name of a pod. The name doozer has the addresses
// and SRV records of all pods.
type podNames struct {
	mu     sync.Mutex
	pods   map[string][]netip.Addr // by full name; guarded by mu
	missed map[string]bool         // full names that were looked up but did not exist; guarded by mu
}

func startNames(t *testing.T) *podNames {
	t.Helper()
	conn, err := net.ListenPacket("udp", nameServer+":53")
	if err != nil {
		t.Fatal(err)
	}
	s := &podNames{pods: map[string][]netip.Addr{}, missed: map[string]bool{}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for buf := make([]byte, 4096); ; {
			n, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			conn.WriteTo(s.answer(buf[:n]), from)
		}
	}()
	t.Cleanup(func() {
		conn.Close()
		<-done
	})
	return s
}

func wholeName(name string) string { return name + podsDomain + "." }

// set sets the addresses of a pod.
func (s *podNames) set(name string, addrs ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ips []netip.Addr
	for _, a := range addrs {
		ips = append(ips, netip.MustParseAddr(a))
	}
	s.pods[wholeName(name)] = ips
}

// awaitMiss waits until name, which does not exist, has been looked up.
func (s *podNames) awaitMiss(t *testing.T, name string) {
	t.Helper()
	cluster.Eventually(t, cluster.StartLimit, name+" is looked up", func() (bool, string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.missed[wholeName(name)], ""
	})
}

func (s *podNames) answer(question []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	var m dnsmessage.Message
	if m.Unpack(question) != nil || len(m.Questions) != 1 {
		return nil
	}
	m.Response = true
	m.Authoritative = true
	m.Additionals = nil
	q := m.Questions[0]
	name := strings.ToLower(q.Name.String())
	found := false
	for pod, ips := range s.pods {
		switch name {
		case "_doozer._tcp." + wholeName("doozer"):
			found = true
			if q.Type == dnsmessage.TypeSRV {
				m.Answers = append(m.Answers, dnsmessage.Resource{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
					Body:   &dnsmessage.SRVResource{Port: 8046, Target: dnsmessage.MustNewName(pod)},
				})
			}
		case pod, wholeName("doozer"):
			found = true
			for _, ip := range ips {
				if q.Type == dnsmessage.TypeA {
					m.Answers = append(m.Answers, dnsmessage.Resource{
						Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
						Body:   &dnsmessage.AResource{A: ip.As4()},
					})
				}
			}
		}
	}
	if !found {
		m.RCode = dnsmessage.RCodeNameError
		s.missed[name] = true
	}
	packed, err := m.Pack()
	if err != nil {
		panic(err)
	}
	return packed
}
