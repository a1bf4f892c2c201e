package clients

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"sync"
	"time"
)

//go:embed python/doozer/*.py js/doozer.js
var sources embed.FS

// Handler serves /doozer.py, /doozer.js and /doozer.mjs, and passes other requests to
// next. The files contain no data, so callers need no key.
func Handler(next http.Handler) http.Handler {
	files := map[string]http.Handler{
		"/doozer.py": file("text/plain; charset=utf-8", python),
		"/doozer.js": file("text/javascript; charset=utf-8", javaScript),
		// Node.js takes this name for an ES module, whatever the project's package.json says.
		"/doozer.mjs": file("text/javascript; charset=utf-8", javaScript),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h, ok := files[r.URL.Path]
		if !ok {
			h = next
		}
		h.ServeHTTP(w, r)
	})
}

func python() ([]byte, error) {
	dir, err := fs.Sub(sources, "python/doozer")
	if err != nil {
		return nil, err
	}
	return bundle(dir)
}

func javaScript() ([]byte, error) { return sources.ReadFile("js/doozer.js") }

// file serves the result of load, which it calls for the first request.
func file(contentType string, load func() ([]byte, error)) http.Handler {
	load = sync.OnceValues(load)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := w.Header()
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			header.Set("Allow", "GET, HEAD")
			http.Error(w, "to change the store, use the API below /v1/", http.StatusMethodNotAllowed)
			return
		}
		content, err := load()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		sum := sha256.Sum256(content)
		header.Set("Content-Type", contentType)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Cache-Control", "no-cache") // an upgrade changes the content
		header.Set("ETag", fmt.Sprintf(`"%x"`, sum[:8]))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	})
}
