package boot

import (
	"context"
	"net/url"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	sessionweb "github.com/doozer-store/doozer/client/session/web"
	"github.com/doozer-store/doozer/server"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// webSessions keeps the sessions of HTTP clients. It uses the cluster like any other
// client, with the node's key.
type webSessions struct {
	*sessionweb.Service
	client *client.Client // nil before the first request; may be read after Service.Close
}

// newWebSessions returns webSessions for a node that serves clients at addrs.
func newWebSessions(local server.Local, s *security, n network, addrs ...string) *webSessions {
	w := new(webSessions)
	w.Service = sessionweb.New(sessionweb.Config{
		Open: func() (_ session.Store, err error) {
			target := "doozer:?" + url.Values{"ca": addrs}.Encode()
			w.client, err = client.Open(context.Background(), target, client.WithoutWait(), client.WithDialOptions(grpc.WithTransportCredentials(s.dial()), n.dialOption()))
			return w.client, err
		},
		Authorize: func(ctx context.Context, right sessionweb.Right, path string) (string, error) {
			return local.Authorize(ctx, func(p access.Permit) *store.Error { return checkRight(p, right, path) })
		},
	})
	return w
}

// checkRight returns nil if p includes the right.
func checkRight(p access.Permit, right sessionweb.Right, path string) *store.Error {
	switch right {
	case sessionweb.HaveSession:
		return p.Session()
	case sessionweb.HoldLock:
		return p.Hold(path)
	case sessionweb.WriteFile:
		return p.Write(path)
	case sessionweb.ReadDir:
		return p.Whole(store.Below(path))
	}
	return p.Admin()
}

// close fails the pending requests, so that their clients move to another node.
func (w *webSessions) close() {
	w.Close()
	if w.client != nil {
		_ = w.client.Close()
	}
}
