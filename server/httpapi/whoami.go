package httpapi

import (
	"net/http"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// callerInfo describes the caller of a request.
type callerInfo struct {
	Identity string   `json:"identity"` // "" in a cluster without keys
	Readable []string `json:"readable"`
	Shallow  []string `json:"shallow,omitempty"`
	Writable []string `json:"writable"`
}

// whoami returns the caller's name, and what it may read and write. It needs no majority.
func (h *Handler) whoami(w http.ResponseWriter, r *request) error {
	// Self rejects an unknown caller.
	if _, err := h.cfg.Node.Self(r.ctx, &doozerpb.SelfRequest{}); err != nil {
		return err
	}
	info := callerInfo{Identity: h.cfg.Node.Identity(r.ctx), Readable: []string{}, Writable: []string{}}
	if h.cfg.Readable != nil {
		info.Readable = append(info.Readable, h.cfg.Readable(r.ctx)...)
	}
	if h.cfg.Shallow != nil {
		info.Shallow = h.cfg.Shallow(r.ctx)
	}
	if h.cfg.Writable != nil {
		info.Writable = append(info.Writable, h.cfg.Writable(r.ctx)...)
	}
	sendJSON(w, info)
	return nil
}
