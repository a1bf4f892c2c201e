package httpapi

import (
	"math"
	"net/http"
	"time"
)

// ViewRequest asks for the data of a view of the web UI.
type ViewRequest struct {
	Name string
	// Path is the file or directory that the view is about, or empty.
	Path string
	// Rev is a past rev, or 0 for the present.
	Rev int64
	// Filter and Page select the rows, as in inspect.Query.
	Filter string
	Page   int64
}

// view serves what the web UI shows of programs.
func (h *Handler) view(w http.ResponseWriter, r *request) error {
	req := ViewRequest{Name: r.query.Get("name"), Path: r.query.Get("path"), Rev: r.rev("rev"), Filter: r.query.Get("filter"), Page: r.number("page", math.MaxInt32)}
	if r.err != nil {
		return r.err
	}
	body, err := h.cfg.View(r.ctx, req)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(planDeadline)) // fails only if deadlines are not supported
	_, _ = w.Write(body)                                                             // the page asks again
	return nil
}
