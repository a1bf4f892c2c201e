package web

import (
	"fmt"
	"html"
	"net/http"
)

const indexHTML = `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><title>doozer %[1]s</title></head>
<body>
<h1>doozer %[1]s</h1>
<ul>
<li><a href="/metrics">/metrics</a> measurements, for Prometheus</li>
<li><a href="/livez">/livez</a> 200 while the process works</li>
<li><a href="/readyz">/readyz</a> 200 when a read that needs a majority succeeds within a second</li>
<li><a href="/debug/pprof/">/debug/pprof/</a> profiles of the process</li>
</ul>
</body>
</html>
`

func (s *Server) index(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprintf(w, indexHTML, html.EscapeString(s.cfg.Name))
}
