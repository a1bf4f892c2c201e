package ports

import (
	"net"
	"os"
	"strings"

	"github.com/doozer-store/doozer/server/address"
)

// isHiddenLoopback reports whether lis is on loopback although addr, at which it was
// opened, does not say so. Debian and Ubuntu cause this: their /etc/hosts maps the
// machine's own name to 127.0.1.1.
func isHiddenLoopback(addr string, lis net.Listener) bool {
	if address.IsLoopback(addr) || firstLabel(address.Host(addr)) == "localhost" {
		return false
	}
	return address.IsLoopback(lis.Addr().String())
}

// leaveLoopback replaces lis, which is on a hidden loopback address, by a listener on
// all addresses. It keeps lis and warns instead:
//
//   - if the node serves callers without a key, because only the operator may expose it;
//   - for the web and etcd ports, which the cluster does not need, and whose flags need
//     no host;
//   - if addr does not have the machine's own name, because several nodes may share
//     the machine and the port, each with its own loopback address.
func (n Network) leaveLoopback(kind Kind, addr string, lis net.Listener) (net.Listener, error) {
	resolved := lis.Addr().String()
	log := n.Log.With("flag", kind.flag, "address", addr, "resolved", resolved)
	needed := kind == Client || kind == Peer
	if !n.KeysRequired || !needed || !isOwnName(address.Host(addr)) {
		log.Warn("other machines can't reach this port, because its host resolves to loopback; " +
			"put this machine's network address into /etc/hosts, or into the flag")
		return lis, nil
	}
	log.Info("listening on all addresses, because this machine's name resolves to loopback")
	_ = lis.Close()
	_, port, _ := net.SplitHostPort(resolved)
	return n.listen(":" + port)
}

// isOwnName reports whether host is the name of this machine, with or without a domain.
func isOwnName(host string) bool {
	own, err := os.Hostname()
	return err == nil && firstLabel(host) == firstLabel(own)
}

// firstLabel returns a host name in lower case, without its domain.
func firstLabel(host string) string {
	label, _, _ := strings.Cut(host, ".")
	return strings.ToLower(label)
}
