package webui

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"
)

//go:embed files
var files embed.FS

// Prefix is the path of the page's files. The page itself is at /.
const Prefix = "/page/"

// policy prevents the browser from executing stored names and values, even if a bug
// inserts them into the document as markup.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// types maps file extensions to content types. The machine's own table could
// contain different types.
var types = map[string]string{
	".css":  "text/css; charset=utf-8",
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// file is an embedded file, ready to be served.
type file struct {
	content           []byte
	compressed        func() []byte
	contentType, hash string
}

// Handler serves the page at / and its files below Prefix. The files contain no
// data, so callers need no key.
func Handler() http.Handler {
	loaded := sync.OnceValues(load) // most nodes never serve the page
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		served, err := loaded()
		if err != nil {
			http.Error(w, "page: embedded files: "+err.Error(), http.StatusInternalServerError)
			return
		}
		name := strings.TrimPrefix(r.URL.Path, Prefix)
		if r.URL.Path == "/" {
			name = "index.html"
		}
		f, ok := served[name]
		if !ok {
			http.NotFound(w, r)
			return
		}
		header := w.Header()
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			header.Set("Allow", "GET, HEAD")
			http.Error(w, "to change the store, use the API below /v1/", http.StatusMethodNotAllowed)
			return
		}
		header.Set("Content-Type", f.contentType)
		header.Set("Content-Security-Policy", policy)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Referrer-Policy", "no-referrer")
		header.Set("Cross-Origin-Opener-Policy", "same-origin")
		// A node of another version may serve different files under the same names.
		header.Set("Cache-Control", "no-cache")
		header.Set("Vary", "Accept-Encoding")
		content, tag := f.content, f.hash
		if acceptsGzip(r) {
			content = f.compressed()
			tag = f.hash + "-gzip"
			header.Set("Content-Encoding", "gzip")
		}
		header.Set("ETag", `"`+tag+`"`)
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	})
}

// acceptsGzip reports whether the client accepts a compressed response.
func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if name, weight, _ := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q="); name == "gzip" {
			return weight == "" || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}

// load returns the embedded files, shapes.js, and all.js and all.css, which join them.
func load() (map[string]file, error) {
	entries, err := files.ReadDir("files")
	if err != nil {
		return nil, err
	}
	sources := map[string][]byte{"shapes.js": shapesModule()}
	for _, e := range entries {
		if sources[e.Name()], err = files.ReadFile("files/" + e.Name()); err != nil {
			return nil, err
		}
	}
	if sources["all.js"], err = joinModules(sources); err != nil {
		return nil, err
	}
	sources["all.css"] = joinStyles(sources)
	served := map[string]file{}
	for name, content := range sources {
		contentType := types[path.Ext(name)]
		if contentType == "" {
			return nil, fmt.Errorf("%s has no content type", name)
		}
		sum := sha256.Sum256(content)
		served[name] = file{content, sync.OnceValue(func() []byte { return compress(content) }), contentType, hex.EncodeToString(sum[:8])}
	}
	return served, nil
}

func compress(content []byte) []byte {
	var b bytes.Buffer
	w, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // the level is valid
	_, _ = w.Write(content)                               // writes to a buffer don't fail
	_ = w.Close()
	return b.Bytes()
}
