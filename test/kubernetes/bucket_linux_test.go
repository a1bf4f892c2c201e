package kubernetes

import (
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// bucket is an S3 server behind a proxy, which records who writes. The proxy imitates a bucket
// in eu-west-1 with versions, which the credentials may not read.
type bucket struct {
	proxy    http.Handler
	readOnly atomic.Bool // uploads fail

	mu      sync.Mutex
	writers map[string]bool // by IP address
}

// startBucket serves the bucket "doozer", and puts the manual's rclone.conf for it among the keys.
func (n namespace) startBucket() *bucket {
	const storage = "127.0.0.1:9000"
	dir := n.TempDir()
	n.run("mkdir %q/doozer", dir)
	n.start("rclone serve s3 --addr %s --auth-key KEY,SECRET %q", storage, dir)
	n.await("", "curl -s %s", storage)

	b := &bucket{proxy: httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: storage}), writers: map[string]bool{}}
	lis, err := net.Listen("tcp", "10.200.0.1:0") // see the script sandbox
	check(n.T, err)
	server := &httptest.Server{Listener: lis, Config: &http.Server{Handler: b}}
	server.Start()
	n.Cleanup(server.Close)

	_, config, _ := strings.Cut(shell{T: n.T}.read("../../docs/deployment.md"), "rclone.conf <<'END'\n")
	config, _, _ = strings.Cut(config, "END\n")
	n.write("../doozer-keys/rclone.conf", strings.ReplaceAll(config, "https://s3.example.com", server.URL))
	return b
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("versionId") || !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/s3/") {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	if r.Method == http.MethodPut {
		w = versionIDWriter{w}
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		b.mu.Lock()
		b.writers[host] = true
		b.mu.Unlock()
		if b.readOnly.Load() || r.Method == http.MethodDelete { // the manual's credentials may not delete
			w.WriteHeader(http.StatusForbidden)
			return
		}
	}
	b.proxy.ServeHTTP(w, r)
}

// versionIDWriter adds the id of a version to a response.
type versionIDWriter struct{ http.ResponseWriter }

func (v versionIDWriter) WriteHeader(status int) {
	v.Header().Set("X-Amz-Version-Id", "1")
	v.ResponseWriter.WriteHeader(status)
}

// takeWriters returns the addresses that have tried to write since the last call.
func (b *bucket) takeWriters() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := slices.Sorted(maps.Keys(b.writers))
	clear(b.writers)
	return list
}
