package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// TestHints checks that the error for a common mistake ends with its fix.
func TestHints(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.request("PUT", "/v1/files/app/a", "", "1")
	n.request("PUT", "/v1/files/a&b%20c/d", "", "1")
	for request, want := range map[string]string{
		"GET /v1/files":           "list the files with /v1/list?dir=/",
		"GET /v1/files/":          "list the files with /v1/list?dir=/",
		"GET /v1/files/app":       "list the files with /v1/list?dir=/app",
		"GET /v1/files/a&b%20c":   "list the files with /v1/list?dir=/a%26b%20c",
		"GET /v1/files/app/":      "trailing slash, or list the directory with /v1/list?dir=/app",
		"GET /v1/files/app/*":     "list the files with /v1/list?glob=/app/*",
		"PUT /v1/files/app/":      "must end with the name of a file",
		"PUT /v1/files/app":       "must end with the name of a file",
		"POST /v1/files/app/a":    "curl -X PUT -d VALUE, or curl -T FILE",
		"DELETE /v1/files/app":    "a directory disappears with its last file",
		"GET /v1/list":            "/v1/list?dir=/ or /v1/list?glob=/**",
		"GET /v1/list/app":        "as a parameter: /v1/list?dir=/app",
		"GET /v1/list?dir=/app/":  "remove the trailing slash: /v1/list?dir=/app",
		"GET /v1/list?dir=app":    "use /v1/list?dir=/app",
		"GET /v1/list?dir=/app/*": "use /v1/list?glob=/app/*",
		"GET /v1/list?dir=/app/a": "read the file with /v1/files/app/a",
		"GET /v1/log":             "/v1/log?glob=/** for all files",
		"GET /v1/log?glob=app/*":  "use /v1/log?glob=/app/*",
		"GET /v1/log?glob=/app/":  "use /v1/log?glob=/app/**",
		"GET /v1/list?glob=/app":  "use /v1/list?glob=/app/**",
		"GET /v1/log?glob=/app":   "use /v1/log?glob=/app/**",
		"GET /v1/watch?glob=/app": "use /v1/watch?glob=/app/**",
		"GET /v1/watch":           "/v1/watch?glob=/** for all files",
		"GET /v1/watch/app/a":     "as a parameter: /v1/watch?glob=/app/a",
		"GET /v1/status/":         "remove the trailing slash",
		"GET /v1/txn":             "-d @FILE",
		"POST /v1/txn":            `{"set": "/a", "value": "1"}, {"del": "/b"}]}`,
	} {
		method, path, _ := strings.Cut(request, " ")
		_, body := n.request(method, path, "", `{"do":[{"put":"/a"}]}`)
		var p struct{ Detail string }
		if err := json.Unmarshal([]byte(body), &p); err != nil || !strings.HasSuffix(p.Detail, want) {
			t.Errorf("%s: %s, want %s", request, body, want)
		}
	}
}

// TestRepeatWithListOfTags checks that a repeated write returns its first result,
// although that write has made its own condition false.
func TestRepeatWithListOfTags(t *testing.T) {
	t.Parallel()
	n := start(t)
	_, body := n.request("POST", "/v1/clients", "", "")
	var c struct{ Client uint64 }
	if err := json.Unmarshal([]byte(body), &c); err != nil {
		t.Fatal(err)
	}
	for _, write := range []struct{ seq, status int }{{1, 200}, {1, 200}, {2, 412}} {
		head := fmt.Sprintf("If-Match: \"3\", \"4\"\nDoozer-Write-Id: %d-%d", c.Client, write.seq)
		if r, body := n.request("PUT", "/v1/files/start", head, "y"); r.StatusCode != write.status || r.Header.Get("ETag") != `"5"` {
			t.Errorf("write %d: %s, %s", write.seq, r.Status, body)
		}
	}
}

// TestLastModified checks that the date of a file works as a condition.
func TestLastModified(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.request("PUT", "/v1/files/a", "", "x")
	r, _ := n.request("GET", "/v1/files/a", "", "-")
	date := r.Header.Get("Last-Modified")
	if r, body := n.request("GET", "/v1/files/a", "If-Modified-Since: "+date, "-"); r.StatusCode != 304 {
		t.Errorf("a read: %s, %s", r.Status, body)
	}
	for _, want := range []int{200, 412} { // whether or not the first write is in the same second
		if r, body := n.request("PUT", "/v1/files/a", "If-Unmodified-Since: "+date, "y"); r.StatusCode != want {
			t.Errorf("a write: %s, want %d: %s", r.Status, want, body)
		}
	}
}
