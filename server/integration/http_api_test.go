package integration

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/server/boot"
)

// node is a running doozer node. The tests send it HTTP requests and compare every
// response with openapi.json.
type node struct {
	t    *testing.T
	url  string
	doc  map[string]any
	used map[string]bool // operations that have been requested
	// store is the fraction of the node's event ids. It is empty until a watch has
	// received one.
	store string
}

func start(t *testing.T, change ...func(*boot.Config)) *node {
	t.Helper()
	c := doozertest.Start(t, doozertest.Options{Configure: func(cfg *boot.Config) {
		for _, fn := range change {
			fn(cfg)
		}
	}})
	n := &node{t: t, url: c.Leader().URL(), used: map[string]bool{}}
	r := n.send("GET", "/v1/openapi.json", "", "")
	if err := json.NewDecoder(r.Body).Decode(&n.doc); err != nil {
		t.Fatal(err)
	}
	if tag := n.send("PUT", "/v1/files/start", "", "x").Header.Get("ETag"); tag != `"4"` {
		t.Fatalf("the first write has the rev %s, want 4", tag)
	}
	return n
}

// send sends a request. head contains header lines. If body is "-", the request has
// no body.
func (n *node) send(method, path, head, body string) *http.Response {
	n.t.Helper()
	var in io.Reader
	if body != "-" {
		in = strings.NewReader(body)
	}
	req, err := http.NewRequestWithContext(n.t.Context(), method, n.url+path, in)
	if err != nil {
		n.t.Fatal(err)
	}
	for line := range strings.Lines(head) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if name == "Host" {
			req.Host = value
		}
		req.Header.Set(name, value)
	}
	r, err := http.DefaultClient.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { r.Body.Close() })
	return r
}

// request is like send, but also reads the whole response.
func (n *node) request(method, path, head, body string) (r *http.Response, answer string) {
	n.t.Helper()
	r = n.send(method, path, head, body)
	b, err := io.ReadAll(r.Body)
	if err != nil {
		n.t.Fatalf("%s %s: %v", method, path, err)
	}
	n.checkResponse(r, method, path, b)
	return r, string(b)
}

// checkResponse compares a response with the OpenAPI document.
func (n *node) checkResponse(r *http.Response, method, path string, body []byte) {
	n.t.Helper()
	path, _, _ = strings.Cut(path, "?")
	for pattern := range asMap(n.doc["paths"]) {
		if prefix, _, ok := strings.Cut(pattern, "{"); ok && strings.HasPrefix(path, prefix) {
			path = pattern
		}
	}
	op, ok := n.at("paths", path, strings.ToLower(method)).(map[string]any)
	if !ok && method == "HEAD" { // every GET also supports HEAD
		op, ok = n.at("paths", path, "get").(map[string]any)
	}
	if !ok && r.StatusCode < 400 {
		n.t.Fatalf("%s %s is not in the document, but the response is %s", method, path, r.Status)
	}
	n.used[method+" "+path] = true
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	documented := n.follow(n.at("components", "responses", "Problem"))
	if r.StatusCode < 400 {
		documented = n.follow(op["responses"].(map[string]any)[fmt.Sprint(r.StatusCode)])
	}
	if documented == nil {
		n.t.Errorf("%s %s: the document has no response %s", method, path, r.Status)
		return
	}
	for name := range asMap(documented["headers"]) {
		if r.Header.Get(name) == "" {
			n.t.Errorf("%s %s: the response has no header %s", method, path, name)
		}
	}
	content := asMap(documented["content"])
	if method == "HEAD" || r.StatusCode == http.StatusNotModified {
		return
	}
	if content[kind] == nil {
		n.t.Errorf("%s %s: the document has no %s of type %q", method, path, r.Status, kind)
		return
	}
	schema := asMap(content[kind])["schema"]
	if schema == nil {
		n.t.Errorf("%s %s: the document has no schema for %s", method, path, kind)
	}
	if choices, ok := asMap(schema)["oneOf"].([]any); ok { // the first required member tells them apart
		schema = choices[slices.IndexFunc(choices, func(s any) bool {
			return bytes.HasPrefix(body, fmt.Appendf(nil, "{%q", n.follow(s)["required"].([]any)[0]))
		})]
	}
	if n.follow(schema)["type"] == "string" || n.follow(schema)["type"] == nil {
		return // a value, or events
	}
	for dec := json.NewDecoder(bytes.NewReader(body)); dec.More(); { // JSON lines have several values
		var v any
		if err := dec.Decode(&v); err != nil {
			n.t.Errorf("%s %s: %v: %s", method, path, err, body)
			return
		}
		n.checkSchema(method+" "+path, v, schema)
	}
}

func asMap(v any) map[string]any {
	m, _ := v.(map[string]any)
	return m
}

// at returns a part of the document, or nil if it does not exist.
func (n *node) at(names ...string) any {
	var v any = n.doc
	for _, name := range names {
		v = asMap(v)[name]
	}
	return v
}

// follow returns the object that v refers to.
func (n *node) follow(v any) map[string]any {
	m := asMap(v)
	if ref, ok := m["$ref"].(string); ok {
		return asMap(n.at(strings.Split(strings.TrimPrefix(ref, "#/"), "/")...))
	}
	return m
}

// checkSchema compares a value with its schema. All members of the value must be in
// the schema.
func (n *node) checkSchema(where string, v, schema any) {
	n.t.Helper()
	s := n.follow(schema)
	wrong := func() { n.t.Errorf("%s is %v, but the document has %v", where, v, s) }
	switch v := v.(type) {
	case map[string]any:
		if s["type"] != "object" {
			wrong()
		}
		required, _ := s["required"].([]any)
		for _, name := range required {
			if _, ok := v[name.(string)]; !ok {
				n.t.Errorf("%s has no %s", where, name)
			}
		}
		for name, x := range v {
			member := asMap(s["properties"])[name]
			if s["properties"] == nil {
				continue // any object
			}
			if member == nil {
				n.t.Errorf("%s: the document has no member %s", where, name)
				continue
			}
			n.checkSchema(where+"."+name, x, member)
		}
	case []any:
		if s["type"] != "array" {
			wrong()
		}
		for i, x := range v {
			n.checkSchema(fmt.Sprintf("%s[%d]", where, i), x, s["items"])
		}
	case string:
		if enum, ok := s["enum"].([]any); s["type"] != "string" || ok && !slices.Contains(enum, any(v)) {
			wrong()
		}
	case bool:
		if s["type"] != "boolean" {
			wrong()
		}
	case float64:
		if s["type"] != "integer" || v != float64(int64(v)) {
			wrong()
		}
	default:
		wrong()
	}
}

// TestRequests sends a sequence of requests to one node. The first write has rev
// 5.
func TestRequests(t *testing.T) {
	n := start(t)
	const f = "/v1/files"
	for _, c := range []struct {
		method, path, head, body string
		status                   int
		want                     []string // in the body, or in the header as "Name: value"
	}{
		{"PUT", f + "/app/a", "", "one", 200, []string{`{"rev":5}`, `Etag: "5"`, "Doozer-Rev: 5"}},
		{"GET", f + "/app/a", "", "-", 200, []string{
			"one",
			`Etag: "5"`,
			"Content-Type: text/plain; charset=utf-8",
			"X-Content-Type-Options: nosniff",
			"Content-Length: 3",
		}},
		{"GET", f + "/app/a", "Accept: application/json", "-", 200, []string{"one", "Content-Type: text/plain; charset=utf-8"}},
		{"GET", f + "/start", "Accept: application/json", "-", 200, []string{"x", "Vary: Accept"}},
		{"GET", "/v1/watch?glob=/**&limit=0", "", "-", 400, []string{"from 1"}},
		{"GET", f + "/app/a", `If-None-Match: "4", W/"5"`, "-", 304, []string{`Etag: "5"`}},
		{"GET", f + "/app/a?local", `If-None-Match: "4"`, "-", 200, []string{"one"}},
		{"GET", f + "/app/a", `If-Match: "4"`, "-", 412, []string{`Etag: "5"`}},
		{"HEAD", f + "/app/a", "", "-", 200, []string{`Etag: "5"`, "Content-Length: 3"}},
		{"HEAD", f + "/app", "", "-", 409, []string{"Doozer-Code: ISDIR"}},
		{"HEAD", f + "/none", "", "-", 404, []string{"Doozer-Code: NOENT"}},
		{"PUT", f + "/app/a?message=why", `If-Match: "5"`, "two\n", 200, []string{`{"rev":6}`}},
		{"PUT", f + "/app/a", `If-Match: "5"`, "x", 412, []string{`Etag: "6"`, `"code":"REV_MISMATCH"`, `"rev":6`}},
		{"PUT", f + "/app/a", `If-Match: "7"`, "x", 412, []string{`Etag: "6"`, `"code":"REV_MISMATCH"`, `"rev":6`}}, // the store has not reached that rev
		{"PUT", f + "/app/a", `If-Match: "9223372036854775807"`, "x", 412, []string{`Etag: "6"`}},
		{"PUT", f + "/app/b", `If-Match: "7"`, "x", 412, []string{`"code":"REV_MISMATCH"`, "there is no such file"}},
		{"DELETE", f + "/app/a", `If-Match: "7"`, "-", 412, []string{`Etag: "6"`}},
		{"POST", "/v1/txn", "", `{"if":[{"path":"/app/a","exists":true},{"path":"/app/a","rev":7}],"do":[{"del":"/app/a"}]}`,
			412, []string{`"index":1`, `"path":"/app/a"`, `Etag: "6"`}},
		{"PUT", f + "/app/a", "If-None-Match: *", "x", 412, []string{`Etag: "6"`}},
		{"PUT", f + "/app/b", "If-Match: *", "x", 412, []string{`"code":"REV_MISMATCH"`, "there is no such file"}},
		{"PUT", f + "/app/a", "If-Unmodified-Since: Wed, 21 Oct 2015 07:28:00 GMT", "x", 412, []string{`Etag: "6"`}},
		{"DELETE", f + "/app/a", "If-Unmodified-Since: Wed, 21 Oct 2015 07:28:00 GMT", "-", 412, []string{`Etag: "6"`}},
		{"PUT", f + "/app/b", "Content-Type: multipart/form-data; boundary=x", "--x--", 415, []string{"use -T"}},
		{"POST", "/v1/txn", "Content-Type: Multipart/Form-Data", "--x--", 415, []string{"use -T"}},
		{"PUT", f + "/app/b", "Content-Encoding: gzip", "x", 415, []string{"Accept-Encoding: identity"}},
		{"PUT", f + "/app/b", "If-None-Match: *", "", 200, []string{`{"rev":7}`}},
		{"PUT", f + "/app/b", "Content-Range: bytes 0-1/2", "x", 400, []string{"partial writes"}},
		{"PUT", f + "/app/b", "", strings.Repeat("x", 1<<20+1), 413, []string{`"code":"TOO_LARGE"`}},
		{"PUT", f + "/app/b/c", "", "x", 409, []string{`"code":"NOTDIR"`}},
		{"PUT", f + "/ctl/x", "", "x", 403, []string{`"code":"READ_ONLY"`, `"path":"/ctl/x"}`}},
		{"GET", f + "/app/a?rev=5", "", "-", 200, []string{"one", `Etag: "5"`}},
		{"GET", f + "/app/a?rev=0", "", "-", 400, []string{"from 1"}},
		{"GET", f + "/app/a?local=maybe", "", "-", 400, []string{"true or false"}},
		{"GET", f + "/app//a", "", "-", 400, []string{`"code":"BAD_PATH"`}},
		{"GET", f + "/app/../a", "", "-", 400, []string{`"code":"BAD_PATH"`}},
		{"PUT", f + "/app/d%20%C3%A9%23%25", "", "\x00\xff", 200, []string{`{"rev":8}`}},
		{"GET", f + "/app/d%20%C3%A9%23%25", "", "-", 200, []string{"\x00\xff", "Content-Type: application/octet-stream"}},
		{"PUT", f + "/app/page.html", "", "<script>alert(1)</script>", 200, nil},
		{"GET", f + "/app/page.html", "", "-", 200, []string{"<script>alert(1)</script>", "Content-Type: text/plain; charset=utf-8"}},
		{"GET", "/v1/list?glob=/app/**", "", "-", 200, []string{
			`{"rev":9,"files":[{"path":"/app/a","rev":6,"len":4,`,
			`"message":"why","created":5,"version":2},`,
			`"more":false}`,
		}},
		{"GET", "/v1/list?glob=/app/**&values&limit=3", "", "-", 200,
			[]string{`"value":"two\n"`, `"value":""`, `"path":"/app/d é#%"`, `"value_base64":"AP8="`, `"more":true}`}},
		{"GET", "/v1/list?dir=/", "", "-", 200, []string{`{"path":"/app","dir":true,"rev":0,"len":4,`, `"hash":"`}},
		{"GET", "/v1/list?dir=/app&rev=5", "Accept: application/jsonl", "-", 200, []string{"{\"path\":\"/app/a\",\"rev\":5,", "}\n", "Doozer-Rev: 5"}},
		{"GET", "/v1/list?glob=/none/**", "", "-", 200, []string{`"files":[],"more":false}`}},
		{"GET", "/v1/list?dir=/none", "", "-", 404, nil},
		{"GET", "/v1/list", "", "-", 400, []string{"a dir or a glob"}},
		{"GET", "/v1/list?dir=/app&after=a", "", "-", 400, []string{"a complete path"}},
		{"GET", "/v1/list?glob=/**&lmit=3", "", "-", 400, []string{`no parameter \"lmit\"`}},
		{"GET", "/v1/list?glob=/a&glob=/b", "", "-", 400, []string{"2 times"}},
		{"GET", "/v1/log?glob=/app/a", "", "-", 200, []string{`{"oldest":0,"changes":[{"path":"/app/a","kind":"set","rev":5,`}},
		{"GET", "/v1/log?glob=/app/*&limit=1&values", "Accept: application/x-ndjson", "-", 200, []string{`"value":"<script>`}},
		{"GET", "/v1/log?glob=app", "", "-", 400, []string{`"code":"BAD_GLOB"`}},
		{"POST", "/v1/txn", "", `{"if":[{"path":"/app/a","rev":6},{"path":"/app/b","missing":true}],"do":[{"del":"/app/a"}]}`,
			412, []string{`"index":1`, `"path":"/app/b"`, `Etag: "7"`}},
		{"POST", "/v1/txn", "", `{"if":[{"path":"/app/a","rev":6}],"do":[{"del":"/app/a"},{"set":"/app/c","value":"c"}],"message":"move"}`,
			200, []string{`{"rev":10}`}},
		{"POST", "/v1/txn", "", `{"do":[{"set":"/app/c"}]}`, 400, []string{"no value"}},
		{"POST", "/v1/txn", "", `{"do":[{"set":"/app/x","value":""},{"set":"/ctl/x","value":""}]}`, 403, []string{`"index":1,"op":true`}},
		{"GET", f + "/app/a", "", "-", 404, nil},
		{"DELETE", f + "/app/c", `If-Match: "9"`, "-", 412, []string{`Etag: "10"`}},
		{"DELETE", f + "/app/c", "If-None-Match: *", "-", 400, nil},
		{"DELETE", f + "/app/c?message=done", `If-Match: "10"`, "-", 200, []string{`{"rev":11}`}},
		{"DELETE", f + "/app/c", "", "-", 404, nil},
		{"GET", "/v1/log?glob=/app/c", "", "-", 200, []string{`"kind":"del","rev":11,"len":0`, `"message":"done"`}},
		{"POST", f + "/app/c", "", "x", 405, []string{"Allow: GET, HEAD, PUT, DELETE"}},
		{"HEAD", "/v1/watch?glob=/**", "", "-", 405, []string{"Allow: GET"}},
		{"HEAD", "/v1/status", "", "-", 200, nil},
		{"POST", "/v1/status", "", "", 405, []string{"Allow: GET, HEAD\n"}},
		{"GET", "/v1/status", "", "-", 200, []string{`"role":"leader"`, `"rev":11`, `"silent_ms":0`}},
		{"GET", "/v1/whoami", "", "-", 200, []string{`{"identity":"","readable":["/"],"writable":["/**"]}`}},
		{"GET", "/v1/none", "", "-", 404, []string{"/v1/openapi.json"}},
		{"GET", "/v1/openapi.json", "", "-", 200, nil},
		{"GET", "/v1/watch?glob=/**", "Last-Event-ID: x", "-", 400, nil},
		{"GET", "/v1/watch?glob=x", "", "-", 400, []string{`"code":"BAD_GLOB"`}},
		{"PUT", f + "/app/a", "Host: doozer.example.com", "x", 421, []string{"not a name of this node"}},
		{"GET", f + "/app/a", "Host: doozer.example.com", "-", 421, nil},
		{"PUT", f + "/app/a", "Sec-Fetch-Site: cross-site", "x", 403, []string{"other sites"}},
		{"POST", "/v1/txn", "Origin: https://doozer.example.com", `{"do":[{"del":"/app/b"}]}`, 403, []string{"other sites"}},
		{"PUT", f + "/app/a", "Sec-Fetch-Site: same-origin", "x", 200, []string{`{"rev":12}`}},
	} {
		r, body := n.request(c.method, c.path, c.head, c.body)
		var all strings.Builder
		r.Header.Write(&all)
		all.WriteString("\n" + body)
		if r.StatusCode != c.status {
			t.Errorf("%s %s %s: %s, want %d: %.300s", c.method, c.path, c.head, r.Status, c.status, body)
		}
		for _, want := range c.want {
			if !strings.Contains(strings.ReplaceAll(all.String(), "\r\n", "\n"), want) {
				t.Errorf("%s %s %s: the response lacks %s:\n%.600s", c.method, c.path, c.head, want, all.String())
			}
		}
	}
	n.exactlyOnce()
	n.sessions()
	n.request("GET", "/v1/watch?glob=x", "", "-")
	for path, methods := range asMap(n.doc["paths"]) {
		for method := range asMap(methods) {
			if !n.used[strings.ToUpper(method)+" "+path] {
				t.Errorf("%s %s was not tested", method, path)
			}
		}
	}
}

// exactlyOnce sends writes twice, like a client that received no response.
func (n *node) exactlyOnce() {
	n.t.Helper()
	_, body := n.request("POST", "/v1/clients", "", "")
	var c struct{ Client uint64 }
	if err := json.Unmarshal([]byte(body), &c); err != nil || c.Client == 0 {
		n.t.Fatal(body, err)
	}
	id := func(seq int) string { return fmt.Sprintf("Doozer-Write-Id: %d-%d", c.Client, seq) }
	_, first := n.request("PUT", "/v1/files/once", id(1), "x")
	_, between := n.request("PUT", "/v1/files/once", "", "y")
	_, again := n.request("PUT", "/v1/files/once", id(1), "x")
	_, next := n.request("DELETE", "/v1/files/once", id(2), "-")
	if first != again || first == between || next == first {
		n.t.Errorf("the first write: %s, another write: %s, the first write repeated: %s, the next write: %s", first, between, again, next)
	}
	for id, want := range map[string]int{id(1): 409, "Doozer-Write-Id: 7": 400, "Doozer-Write-Id: 99999999999999-1": 409} {
		if r, body := n.request("POST", "/v1/txn", id, `{"do":[{"set":"/once","value":"z"}]}`); r.StatusCode != want {
			n.t.Errorf("%s: %s, %s", id, r.Status, body)
		}
	}
}
