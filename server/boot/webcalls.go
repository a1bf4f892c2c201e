package boot

import (
	"crypto/tls"
	"errors"
	"net/http"
	"os"

	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/audit"
	"github.com/doozer-store/doozer/server/gate"
	"github.com/doozer-store/doozer/server/httpapi"
)

// webAPI returns the handler that serves the store on the web port.
func (n *Node) webAPI() *httpapi.Handler {
	hosts := []string{address.Host(n.cfg.Web), address.Host(n.addrs.Listen), address.Host(n.addrs.Advertise), address.Host(n.addrs.PeerAdvertise)}
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	return httpapi.New(httpapi.Config{Node: n.server.Local(), Sessions: n.sessions, Caller: n.security.webCaller, Hosts: hosts})
}

// secureWeb returns the TLS configuration of the web port, and a function that checks
// who may see more than the probes. Both are nil unless the node has a key and other
// machines can reach the port.
func (n *Node) secureWeb() (*tls.Config, func(*http.Request) error) {
	k := n.security.keys
	if k == nil || n.security.insecure || address.IsLoopback(n.webLis.Addr().String()) {
		return nil, nil
	}
	return k.Web(), func(r *http.Request) error {
		who := access.NewCaller(r.RemoteAddr, n.security.shown(k.WebClient(r.TLS)), gate.Token(r.Header.Get("Authorization")))
		may := n.machine.Permit(who)
		denied := may.Admin()
		if r.URL.Path == "/metrics" {
			denied = may.Read(metricsPath)
		}
		if denied != nil {
			n.server.Refused(audit.Notice{Identity: may.Who(), Address: r.RemoteAddr, Call: "web", Path: r.URL.Path})
			return errors.New(denied.Msg)
		}
		return nil
	}
}

// metricsPath is the path that a caller must be allowed to read to see the metrics.
// No such file exists.
const metricsPath = "/ctl/metrics"
