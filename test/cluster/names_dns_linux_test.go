package cluster_test

import (
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/internal/testutil/nameserver"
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
	s := &podNames{pods: map[string][]netip.Addr{}, missed: map[string]bool{}}
	nameserver.Start(t, nameServer+":53", s.records)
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

func (s *podNames) records(name string) (r nameserver.Records) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pod, ips := range s.pods {
		switch name {
		case "_doozer._tcp." + wholeName("doozer"):
			r.SRV = append(r.SRV, net.SRV{Target: pod, Port: 8046})
		case pod, wholeName("doozer"):
			r.Addrs = append(r.Addrs, ips...)
		}
	}
	if r.Addrs == nil && r.SRV == nil {
		s.missed[name] = true
	}
	return r
}
