package httpapi

import (
	"context"
	"net/http"
	"net/url"

	"google.golang.org/grpc/status"
)

// Sessions executes the requests for sessions, locks and services. The Service of
// package client/session/web implements it. Its errors are gRPC errors.
type Sessions interface {
	Serve(ctx context.Context, method, path string, query url.Values, body []byte) (status int, response any, err error)
}

// forward passes a request to Config.Sessions.
func (h *Handler) forward(w http.ResponseWriter, r *request) error {
	var body []byte
	if r.Method == http.MethodPost || r.Method == http.MethodPut {
		var release func()
		var err error
		if body, release, err = h.body(w, r, maxSessionBody); err != nil {
			return err
		}
		defer release()
	}
	code, response, err := h.cfg.Sessions.Serve(r.ctx, r.Method, r.URL.Path, r.query, body)
	if err != nil {
		p := problemOf(err)
		p.Detail = status.Convert(err).Message() // a 412 is about the kind of lock, not about a rev
		return p
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	sendJSON(w, response)
	return nil
}
