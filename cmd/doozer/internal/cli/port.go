package cli

import (
	"net"
	"strings"

	"github.com/doozer-store/doozer/client"
)

const defaultPort = "8046"

// uriFlag is --uri.
type uriFlag string

func (u *uriFlag) String() string     { return string(*u) }
func (u *uriFlag) Type() string       { return "string" }
func (u *uriFlag) Set(s string) error { *u = uriFlag(withPorts(s)); return nil }

// withPorts adds the default port to each address of a target that has none. It
// does not change names of key files, or invalid addresses, which the client
// rejects.
func withPorts(target string) string {
	if query, ok := strings.CutPrefix(target, "doozer:?"); ok {
		params := strings.Split(query, "&")
		for i, param := range params {
			if host, ok := strings.CutPrefix(param, "ca="); ok && !strings.Contains(host, "%") {
				params[i] = "ca=" + withPort(host)
			}
		}
		return "doozer:?" + strings.Join(params, "&")
	}
	if strings.Contains(target, "/") || strings.HasPrefix(target, "doozer:") || strings.Contains(target, "-----BEGIN") || client.KeyFile(target) != "" {
		return target
	}
	list := strings.Split(target, ",")
	for i, addr := range list {
		list[i] = withPort(strings.TrimSpace(addr))
	}
	return strings.Join(list, ",")
}

func withPort(addr string) string {
	bare := strings.TrimSuffix(strings.TrimPrefix(addr, "["), "]")
	if strings.Trim(addr, "0123456789") == "" || strings.ContainsAny(addr, " ;") || strings.Contains(addr, ":") && net.ParseIP(bare) == nil {
		return addr
	}
	return net.JoinHostPort(bare, defaultPort)
}
